/** Maintenance.MoveLeader: as in etcd, the leader alone is asked, and answers once the other one leads. */
import { MOVE_MS } from "../../consensus/turns.ts";
import { encodeFrame, readRequest } from "../../grpc/protobuf/message-type.ts";
import type { UnaryCall } from "../../grpc/server/method.ts";
import { GrpcCode } from "../../grpc/status.ts";
import { BACKEND_STATUS, status as refusal } from "../errors.ts";
import { rpcs } from "../messages/etcd-api.ts";
import type { ServiceContext } from "./context.ts";

const LOOK_MS = 10;

/** A master's host has a certificate that the other masters take: whoever takes it over could depose leader after leader. */
const NOT_OPERATOR = refusal(
  GrpcCode.permissionDenied,
  "only an operator's certificate (admin/client.crt of kmmr init) may move the leader",
);
const NOT_LEADER = refusal(GrpcCode.failedPrecondition, "not leader");
const BAD_TRANSFEREE = refusal(GrpcCode.failedPrecondition, "bad leader transferee");
const TOO_SOON = refusal(
  GrpcCode.failedPrecondition,
  "a leader passes over other masters once a minute: wait, or name the next one in the list of members",
);
const TOO_LONG = refusal(GrpcCode.unknown, "request timed out, leader transfer took too long");

/** Answers one call. */
export function moveLeader({ access, backend }: ServiceContext, message: Buffer, call: UnaryCall): void {
  const { targetID } = readRequest(rpcs.moveLeader.request, message);
  access.toAdminister(call);
  const leads = (id: bigint | undefined) => backend.status().leaderId === id;
  const answerBy = (deadlineMs: number): void => {
    if (call.finished) return;
    if (leads(targetID)) call.reply(encodeFrame(rpcs.moveLeader.response, {}));
    else if (performance.now() >= deadlineMs) call.fail(TOO_LONG);
    else setTimeout(() => call.attempt(() => answerBy(deadlineMs)), LOOK_MS).unref();
  };
  const isCaught = (number: number) => backend.convictions.some(({ member }) => member === number);
  const target = backend
    .members()
    .findIndex(({ id, isLearner, number }) => id === targetID && !isLearner && !isCaught(number));
  if (!call.client.isOperator) call.fail(NOT_OPERATOR);
  else if (!leads(backend.memberId)) call.fail(NOT_LEADER);
  else if (target < 0) call.fail(BAD_TRANSFEREE);
  else if (leads(targetID)) answerBy(0);
  else {
    backend.moveLeader(target, (result) =>
      call.attempt(() => {
        if (call.finished) return;
        if (typeof result === "string") call.fail(BACKEND_STATUS[result]);
        else if (result.refusal === undefined) answerBy(performance.now() + MOVE_MS);
        else if (result.refusal !== "tooSoon") call.fail(BACKEND_STATUS.tooManyRequests);
        else call.fail(leads(backend.memberId) ? TOO_SOON : NOT_LEADER);
      }),
    );
  }
}
