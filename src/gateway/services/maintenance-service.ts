/** etcdserverpb.Maintenance. */

import { encodeFrame, readRequest } from "../../grpc/protobuf/message-type.ts";
import type { Method, UnaryCall } from "../../grpc/server/method.ts";
import { GrpcCode } from "../../grpc/status.ts";
import { StoreError, StoreErrorCode } from "../../store/types.ts";
import { OVERTAKEN, status as refusal, StatusError } from "../errors.ts";
import { rpcs } from "../messages/etcd-api.ts";
import { type HistoryHash, historyHash } from "../snapshot/history-hash.ts";
import { SERVER_VERSION, type ServiceContext, STORAGE_VERSION, streaming, unary } from "./context.ts";
import { moveLeader } from "./move-leader.ts";
import { SnapshotStream } from "./snapshot-stream.ts";

/** AlarmRequest.AlarmAction. */
const AlarmAction = { get: 0, activate: 1, deactivate: 2 } as const;
/** AlarmType. */
const ALARM_NONE = 0;
const ALARM_NO_SPACE = 1;
const NO_LEADER = "etcdserver: no leader";

const STILL_FULL = refusal(
  GrpcCode.failedPrecondition,
  "the space is still used up: delete keys or raise the quota, then compact; the alarm goes by itself",
);
/** In etcd an alarm stops the writes of all. No client may do that, nor a master, which can ask for whatever its clients can. */
const NO_ACTIVATION = refusal(
  GrpcCode.failedPrecondition,
  "alarms are raised by what the masters store, not by clients",
);
const UNKNOWN_ACTION = refusal(GrpcCode.invalidArgument, "unknown alarm action");
const NO_DOWNGRADE = refusal(
  GrpcCode.failedPrecondition,
  "there is no older format to go back to: take a snapshot and restore it into the etcd you want",
);

/** A hash that is overtaken by compactions is begun anew so many times. */
const RESTARTS_MAX = 5;
/** What a hash keeps between its parts: about the largest record and its row. Less than a long answer, which may have to wait. */
const HASH_HELD_BYTES = 3.5 * 1024 * 1024;

export class MaintenanceService {
  readonly methods: readonly Method[];
  readonly #context: ServiceContext;

  constructor(context: ServiceContext) {
    this.#context = context;
    const { access } = context;
    this.methods = [
      unary(rpcs.status.path, (message, call) => this.#status(message, call)),
      unary(rpcs.alarm.path, (message, call) => this.#alarm(message, call)),
      unary(rpcs.hash.path, (message, call) => {
        readRequest(rpcs.hash.request, message);
        access.toAdminister(call);
        this.#hash(call, 0, ({ hash }) =>
          encodeFrame(rpcs.hash.response, { header: context.responseHeader(context.revision), hash }),
        );
      }),
      unary(rpcs.hashKv.path, (message, call) => {
        const { revision = 0 } = readRequest(rpcs.hashKv.request, message);
        access.toAdminister(call);
        this.#hash(call, revision, ({ hash, compactRevision, hashRevision }) =>
          encodeFrame(rpcs.hashKv.response, {
            header: context.responseHeader(context.revision),
            hash,
            compact_revision: compactRevision,
            hash_revision: hashRevision,
          }),
        );
      }),
      unary(rpcs.defragment.path, (message, call) => {
        readRequest(rpcs.defragment.request, message);
        access.toAdminister(call);
        // Room that compaction makes is used again by itself, and the quota counts data, not the file.
        call.reply(encodeFrame(rpcs.defragment.response, {}));
      }),
      streaming(rpcs.snapshot.path, (call) => new SnapshotStream(call, context)),
      unary(rpcs.moveLeader.path, (message, call) => moveLeader(context, message, call)),
      unary(rpcs.downgrade.path, (_, call) => {
        access.toAdminister(call);
        call.fail(NO_DOWNGRADE);
      }),
    ];
  }

  #status(message: Buffer, call: UnaryCall): void {
    readRequest(rpcs.status.request, message);
    const { access, backend, revision } = this.#context;
    access.toAsk(call);
    const status = backend.status();
    // etcd reports the alarms and a missing leader as errors.
    const errors = [...status.errors];
    const { isLearner } = status;
    if (!isLearner && !backend.hasLeader() && !errors.includes(NO_LEADER)) errors.push(NO_LEADER);
    for (const _ of backend.store.alarms()) errors.push(`memberID:${backend.memberId} alarm:NOSPACE`);
    call.reply(
      encodeFrame(rpcs.status.response, {
        header: this.#context.responseHeader(revision),
        version: SERVER_VERSION,
        dbSize: status.dbSizeBytes,
        leader: status.leaderId,
        raftIndex: status.lastDecided,
        raftTerm: status.regency,
        raftAppliedIndex: status.lastExecuted,
        errors,
        dbSizeInUse: status.dbSizeInUseBytes,
        isLearner,
        storageVersion: STORAGE_VERSION,
        dbSizeQuota: status.quotaBytes,
        // There, and empty, as long as no downgrade is under way.
        downgradeInfo: {},
      }),
    );
  }

  #alarm(message: Buffer, call: UnaryCall): void {
    const request = readRequest(rpcs.alarm.request, message);
    const { action = AlarmAction.get, alarm = ALARM_NONE } = request;
    const { access } = this.#context;
    if (action === AlarmAction.get) access.toAsk(call);
    else access.toAdminister(call);
    this.#context.fenced(call, () => {
      const { backend, revision } = this.#context;
      const isAsked = alarm === ALARM_NO_SPACE || (alarm === ALARM_NONE && action === AlarmAction.get);
      const raised = isAsked ? backend.store.alarms() : [];
      if (action === AlarmAction.activate) call.fail(NO_ACTIVATION);
      else if (action !== AlarmAction.get && action !== AlarmAction.deactivate) call.fail(UNKNOWN_ACTION);
      else if (action === AlarmAction.deactivate && raised.length > 0) call.fail(STILL_FULL);
      else {
        const alarms = raised.map(() => ({ memberID: backend.memberId, alarm: ALARM_NO_SPACE }));
        call.reply(
          encodeFrame(rpcs.alarm.response, { header: this.#context.responseHeader(revision), alarms }),
        );
      }
    });
  }

  #hash(call: UnaryCall, revision: number, encode: (hash: HistoryHash) => Buffer): void {
    this.#context.readInParts(call, true, () => this.#replyHash(call, revision, encode));
  }

  *#replyHash(
    call: UnaryCall,
    revision: number,
    encode: (hash: HistoryHash) => Buffer,
  ): Generator<void, void, void> {
    const { store } = this.#context.backend;
    call.hold(Math.min(HASH_HELD_BYTES, 2 * this.#context.backend.status().dbSizeBytes));
    for (let restarts = 0; ; restarts++) {
      try {
        call.reply(encode(yield* historyHash(store, revision > 0 ? revision : this.#context.revision)));
        return;
      } catch (error) {
        const overtaken = error instanceof StoreError && error.code === StoreErrorCode.compacted;
        const isThere = revision <= 0 || revision >= store.compactRevision;
        if (!overtaken || !isThere) throw error;
        if (restarts === RESTARTS_MAX) throw new StatusError(OVERTAKEN);
      }
    }
  }
}
