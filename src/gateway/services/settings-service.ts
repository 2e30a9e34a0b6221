/**
 * The settings of the cluster, and the chain of its views: anybody who may read the data sees them, and the signatures of the
 * operators change them.
 */

import { getHeapStatistics } from "node:v8";
import { fromByteString, toByteString } from "../../base/bytes.ts";
import { SIGNATURE_SIZE_BYTES } from "../../base/crypto.ts";
import { JOINT_SIGNATURE_MAX_BYTES } from "../../base/limits.ts";
import { encodeFrame, readRequest } from "../../grpc/protobuf/message-type.ts";
import type { Method, UnaryCall } from "../../grpc/server/method.ts";
import { GrpcCode, type GrpcStatus } from "../../grpc/status.ts";
import type { ClusterRefusal, ClusterResult } from "../../replica/cluster-operation.ts";
import { SETTING_NAMES } from "../../replica/settings.ts";
import type { SignedChange } from "../../replica/signed-change.ts";
import type { BackendErrorCode } from "../backend.ts";
import { BACKEND_STATUS } from "../errors.ts";
import { kmmrRpcs } from "../messages/kmmr-api.ts";
import { type ServiceContext, unary } from "./context.ts";

/** Members are a few kilobytes at most, so this many fit an answer. */
const VIEWS_PER_ANSWER = 64;

const status = (code: GrpcCode, message: string): GrpcStatus => ({ code, message });

const REFUSALS: Readonly<Record<ClusterRefusal, GrpcStatus>> = {
  malformed: status(
    GrpcCode.invalidArgument,
    "this is no change that these masters know: is kmmr newer here?",
  ),
  otherCluster: status(GrpcCode.failedPrecondition, "the change was signed for another cluster"),
  otherVersion: status(
    GrpcCode.failedPrecondition,
    "settings or members were changed meanwhile: look at them and sign again",
  ),
  badSignature: status(
    GrpcCode.permissionDenied,
    "the cluster's operators have not signed this, or too few of them",
  ),
  expired: status(
    GrpcCode.failedPrecondition,
    "the change has expired by the masters' time: make it anew, with more --valid-days if need be",
  ),
  tooManyNew: status(
    GrpcCode.failedPrecondition,
    "those that stay must be a quorum of the new members: change fewer at a time",
  ),
  tooManyGone: status(
    GrpcCode.failedPrecondition,
    "those that stay must be a quorum of the present members: remove fewer at a time",
  ),
  tooMuchAtOnce: status(
    GrpcCode.failedPrecondition,
    "masters that miss this change might never follow it: change them one at a time",
  ),
  notReady: status(
    GrpcCode.failedPrecondition,
    "too few of the masters that stay have caught up with the last change",
  ),
  notInSync: status(
    GrpcCode.failedPrecondition,
    "etcdserver: can only promote a learner member which is in sync with leader: wait until it has the state. One whose config says role: observer never says so",
  ),
  tooMany: status(GrpcCode.failedPrecondition, "another change came at the same moment: try again"),
  known: status(GrpcCode.alreadyExists, "the masters know that already"),
  tooSoon: status(GrpcCode.failedPrecondition, "another one came just before: try again"),
};

export class SettingsService {
  readonly methods: readonly Method[];
  readonly #context: ServiceContext;

  constructor(context: ServiceContext) {
    this.#context = context;
    this.methods = [
      unary(kmmrRpcs.settings.path, (message, call) => {
        readRequest(kmmrRpcs.settings.request, message);
        context.access.toAsk(call);
        context.fenced(call, () => this.#reply(call));
      }),
      unary(kmmrRpcs.views.path, (message, call) => {
        const { behind = 1, serializable = false } = readRequest(kmmrRpcs.views.request, message);
        const reply = () => {
          const changes = context.backend.cluster
            .viewsBehind(behind)
            .slice(0, VIEWS_PER_ANSWER)
            .map(({ change, signature, witnesses, neededWitnesses }) => ({
              change: toByteString(change),
              signature: toByteString(signature),
              witnesses: witnesses.map((one) => ({ ...one, signature: toByteString(one.signature) })),
              neededWitnesses,
            }));
          const header = context.responseHeader(context.revision);
          const { rules } = context.backend.cluster;
          call.reply(encodeFrame(kmmrRpcs.views.response, { header, changes, rules }));
        };
        // What the operators signed speaks for itself, and where half of the masters differ nobody serves.
        if (serializable) reply();
        else context.fenced(call, reply);
      }),
      unary(kmmrRpcs.changeSettings.path, (message, call) => {
        const signed = this.#readChange(readRequest(kmmrRpcs.changeSettings.request, message), call);
        if (signed === undefined) return;
        context.backend.changeSettings(signed, (result) =>
          this.#answer(call, result, () => this.#reply(call)),
        );
      }),
      unary(kmmrRpcs.changeMembers.path, (message, call) => {
        const signed = this.#readChange(readRequest(kmmrRpcs.changeMembers.request, message), call);
        if (signed !== undefined) context.backend.changeMembers(signed, this.#confirm(call));
      }),
      // These two also where nobody is served: it is for this that they are there.
      unary(kmmrRpcs.execution.path, (_message, call) => {
        const { cid, executionHash, ...said } = context.backend.execution();
        const header = context.responseHeader(context.revision);
        const hash = toByteString(executionHash);
        call.reply(encodeFrame(kmmrRpcs.execution.response, { header, ...said, instance: cid, hash }));
      }),
      unary(kmmrRpcs.chooseExecution.path, (message, call) => {
        const request = readRequest(kmmrRpcs.chooseExecution.request, message);
        const signed = this.#readChange(request, call, false);
        if (signed !== undefined) context.backend.chooseExecution(signed, this.#confirm(call));
      }),
    ];
  }

  /** Answers with nothing but that it is done. */
  #confirm(call: UnaryCall): (result: ClusterResult | BackendErrorCode) => void {
    const context = this.#context;
    return (result) =>
      this.#answer(call, result, () => {
        const header = context.responseHeader(context.revision);
        call.reply(encodeFrame(kmmrRpcs.changeMembers.response, { header }));
      });
  }

  /** Undefined where the call has its answer. */
  #readChange(
    { change = "", signature = "" }: { readonly change?: string; readonly signature?: string },
    call: UnaryCall,
    mustServe = true,
  ): SignedChange | undefined {
    if (signature.length > JOINT_SIGNATURE_MAX_BYTES || signature.length % SIGNATURE_SIZE_BYTES !== 0) {
      call.fail(REFUSALS.badSignature);
      return undefined;
    }
    if (mustServe && this.#context.refused(call)) return undefined;
    return { change: fromByteString(change), signature: fromByteString(signature) };
  }

  #answer(call: UnaryCall, result: ClusterResult | BackendErrorCode, reply: () => void): void {
    if (call.finished) return;
    if (typeof result === "string") call.fail(BACKEND_STATUS[result]);
    else if (result.refusal === "notReady") call.fail(this.#notReady());
    else if (result.refusal !== undefined) call.fail(REFUSALS[result.refusal]);
    else call.attempt(reply);
  }

  /** A liar that never says so looks healthy in every other way. */
  #notReady(): GrpcStatus {
    const { code, message } = REFUSALS.notReady;
    const names = this.#context.backend.cluster.unready.join(", ");
    return status(
      code,
      `${message}: ${names === "" ? "try again" : `wait for ${names}, or replace who stays behind first`}`,
    );
  }

  #reply(call: UnaryCall): void {
    const { backend, revision } = this.#context;
    const { settings, version, rules, holdingBack, operators } = backend.cluster;
    call.reply(
      encodeFrame(kmmrRpcs.settings.response, {
        header: this.#context.responseHeader(revision),
        version,
        rules,
        holdingBack,
        heapLimitBytes: getHeapStatistics().heap_size_limit,
        settings: SETTING_NAMES.map((name) => ({ name, value: settings[name] })),
        operators: operators.publicKeys.map((key) => toByteString(key)),
        neededOperators: operators.needed,
      }),
    );
  }
}
