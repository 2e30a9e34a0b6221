/**
 * How a master is with looking at all that it holds: anybody who may read all data sees it; an operator has it done at once, and
 * sees the values that were wrong.
 */
import { toByteString } from "../../base/bytes.ts";
import { encodeFrame, readRequest } from "../../grpc/protobuf/message-type.ts";
import type { Method } from "../../grpc/server/method.ts";
import { GrpcCode, type GrpcStatus } from "../../grpc/status.ts";
import type { ValueMark } from "../../store/differences.ts";
import { kmmrRpcs } from "../messages/kmmr-api.ts";
import { type ServiceContext, unary } from "./context.ts";

const NOT_OPERATOR: GrpcStatus = {
  code: GrpcCode.permissionDenied,
  message:
    "only an operator's certificate (admin/client.crt of kmmr init) may start a check or see its values",
};

const NOTHING = { sizeBytes: -1, hash: "" };

function shown(mark: ValueMark | undefined, withValue: boolean) {
  if (mark === undefined) return NOTHING;
  const { sizeBytes, hash, excerpt, offsetBytes } = mark;
  const named = { sizeBytes, hash: toByteString(hash) };
  return withValue ? { ...named, excerpt: toByteString(excerpt), offsetBytes } : named;
}

export function checkMethods(context: ServiceContext): readonly Method[] {
  const { path, request, response } = kmmrRpcs.checkState;
  return [
    unary(path, (message, call) => {
      const { start = false, withValues = false } = readRequest(request, message);
      // The right to read a key is not enough: damage can put any bytes under it, and they are kept here when they are long deleted.
      if ((start || withValues) && !call.client.isOperator) {
        call.fail(NOT_OPERATOR);
        return;
      }
      // It names keys, and says of values how long they are.
      context.access.toAdminister(call);
      if (start) context.backend.checkState();
      // Also from a master that serves nobody: it may be this that it is busy with.
      const { findings, ...state } = context.backend.stateCheck();
      const shownFindings = findings.map(({ differences, ...finding }) => ({
        ...finding,
        differences: differences.map(({ key, revision, found, right }) => ({
          key,
          revision,
          found: shown(found, withValues),
          right: shown(right, withValues),
        })),
      }));
      const header = context.responseHeader(context.revision);
      call.reply(encodeFrame(response, { header, ...state, findings: shownFindings }));
    }),
  ];
}
