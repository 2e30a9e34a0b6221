/**
 * The last state that a quorum has signed, part by part, for backups: as masters hand it to each other. Whoever takes it checks
 * each part, so that this master can only keep it back.
 */

import { fromByteString } from "../../base/bytes.ts";
import { DEFAULT_OPTIONS } from "../../consensus/options.ts";
import { encodeFrame, readRequest } from "../../grpc/protobuf/message-type.ts";
import { bytesFieldSize, numberFieldSize, writer } from "../../grpc/protobuf/proto-writer.ts";
import type { Method, UnaryCall } from "../../grpc/server/method.ts";
import { decodeRequest } from "../../replica/state-requests.ts";
import { decodeManifest, decodeMisc } from "../../store/state-tree.ts";
import type { Store } from "../../store/store.ts";
import type { BackendErrorCode, OperationResult } from "../../store/types.ts";
import { BACKEND_STATUS } from "../errors.ts";
import { kmmrRpcs, SIGNED_PARTS_SIZE_BYTES } from "../messages/kmmr-api.ts";
import { type ServiceContext, unary } from "./context.ts";

/** Memory that each part takes that is asked for, beside what it has. */
const PART_COST_BYTES = 128;
const ASK_AGAIN_MS = 500;

export function signedStateMethods(context: ServiceContext): readonly Method[] {
  const { signState, signedState } = kmmrRpcs;
  return [
    unary(signState.path, (message, call) => {
      const { onlyIfStale = false } = readRequest(signState.request, message);
      if (!onlyIfStale) context.access.toAdminister(call);
      context.fenced(call, () => {
        if (onlyIfStale && !isStale(context.backend.store)) {
          call.reply(encodeFrame(signState.response, {}));
          return;
        }
        context.access.toAdminister(call);
        sign(context, call);
      });
    }),
    unary(signedState.path, (message, call) => {
      const { instance = 0, parts = [] } = readRequest(signedState.request, message);
      context.access.toAdminister(call);
      // Also of a master that serves nobody: where most are lost it may be all that there is.
      const { store } = context.backend;
      const contents: Uint8Array[] = [];
      let sizeBytes = PART_COST_BYTES * parts.length;
      const sizeBytesMax = sizeBytes + SIGNED_PARTS_SIZE_BYTES;
      call.hold(sizeBytes);
      call.inTurns(() => {
        const kept = store.checkpoint();
        if (kept?.cid !== instance || parts.length === 0) {
          const isAsked = kept !== undefined && parts.length === 0;
          call.reply(encodeAnswer(kept?.cid ?? 0, isAsked ? [kept.proof] : []));
          return false;
        }
        // A few bytes can name a chunk of which megabytes have to be read and hashed: one at a time.
        const content = readPart(store, parts[contents.length], sizeBytesMax - sizeBytes);
        if (content === undefined) {
          call.reply(encodeAnswer(instance, contents));
          return false;
        }
        contents.push(content);
        sizeBytes += content.length;
        call.hold(sizeBytes);
        return true;
      });
    }),
  ];
}

/** Writes bring a checkpoint about before they have changed much. A compaction changes chunks all over the state at once. */
function isStale(store: Store): boolean {
  const kept = store.checkpoint();
  if (kept !== undefined)
    return decodeMisc(decodeManifest(kept.manifest).misc).compactRevision < store.compactRevision;
  // As after a restore.
  return store.compactRevision > 0 || store.quotaUsedBytes > 2 * DEFAULT_OPTIONS.checkpointSizeBytes;
}

/**
 * Behind a fence. One checkpoint out of turn is granted in ten seconds, and a liar may always be the first to ask. But any that is
 * granted from now on will do, whoever asked for it.
 */
function sign(context: ServiceContext, call: UnaryCall): void {
  const { backend } = context;
  const instance = backend.status().lastExecuted + 1;
  const grantedAtMs = backend.cluster.checkpointGrantedAtMs;
  const ask = (): void =>
    context.counted(call, (answered) =>
      backend.askCheckpoint((result) => {
        answered();
        if (call.finished) return;
        call.attempt(() => {
          if (typeof result === "string") call.fail(BACKEND_STATUS[result]);
          else if (result.refusal === undefined || backend.cluster.checkpointGrantedAtMs !== grantedAtMs)
            replyAtCheckpoint(context, call, instance);
          else setTimeout(() => call.inTurn(ask), ASK_AGAIN_MS).unref();
        });
      }),
    );
  ask();
}

/** A checkpoint stands behind certain instances only: where clients write nothing, empty operations lead to the next. */
function replyAtCheckpoint(context: ServiceContext, call: UnaryCall, instance: number): void {
  const { backend } = context;
  const { certifyInstances } = DEFAULT_OPTIONS;
  const due = Math.ceil(backend.status().lastExecuted / certifyInstances) * certifyInstances;
  const goOn = (): void => {
    if (call.finished) return;
    if (backend.status().lastExecuted >= due) {
      const header = context.responseHeader(context.revision);
      call.reply(encodeFrame(kmmrRpcs.signState.response, { header, instance }));
    } else {
      context.counted(call, (answered) => {
        const done = (result: OperationResult | BackendErrorCode): void => {
          answered();
          if (typeof result === "string") call.fail(BACKEND_STATUS[result]);
          else call.attempt(goOn);
        };
        backend.submit({ type: "noop" }, done, call.client);
      });
    }
  };
  goOn();
}

/** Undefined where there is none, no room for more, or it cannot be had. */
function readPart(store: Store, part: string | undefined, sizeMaxBytes: number): Uint8Array | undefined {
  const request = part === undefined || sizeMaxBytes <= 0 ? undefined : decodeRequest(fromByteString(part));
  if (request === undefined) return undefined;
  if (request.type === "manifest") return store.manifest();
  if (request.type === "node") return store.node(request.level, request.number);
  // Of its own: what it is a view of may be larger by far, and change.
  return store.chunkPart(request.chunk, request.offsetBytes, sizeMaxBytes)?.slice();
}

/** Frame of a SignedStateResponse. */
function encodeAnswer(instance: number, contents: readonly Uint8Array[]): Buffer {
  const sizeBytes = contents.reduce((sum, { length }) => sum + bytesFieldSize(length), 0);
  writer.beginFrame(numberFieldSize(instance) + sizeBytes);
  writer.numberField(0x08, instance);
  for (const content of contents) writer.bytesField(0x12, content);
  return writer.finish();
}
