/** etcdserverpb.Lease. Leases live by the agreed time of executed batches, so renewing one is ordered too. */

import { encodeFrame, encodeMessage, frameOfPieces, readRequest } from "../../grpc/protobuf/message-type.ts";
import type { Method, StreamCall, StreamHandler, UnaryCall } from "../../grpc/server/method.ts";
import type { BackendErrorCode, KeySet, OperationResult } from "../../store/types.ts";
import type { Backend } from "../backend.ts";
import { BACKEND_STATUS, STORE_STATUS } from "../errors.ts";
import { rpcs } from "../messages/etcd-api.ts";
import { type ServiceContext, streaming, unary } from "./context.ts";
import { unexpected } from "./kv-service.ts";

/** Leases, or keys of one, that are encoded in one go, which takes about a millisecond. */
const LISTED_AT_ONCE = 1024;
/** What one of them takes in the list that is answered. */
const LISTED_SIZE_BYTES = 16;
/** A renewal that takes longer is answered with the time that is left: its client counts from the answer. */
const RENEWAL_LATE_MS = 1_000;

export class LeaseService {
  readonly methods: readonly Method[];
  readonly #context: ServiceContext;

  constructor(context: ServiceContext) {
    this.#context = context;
    this.methods = [
      unary(rpcs.leaseGrant.path, (message, call) => this.#grant(message, call)),
      unary(rpcs.leaseRevoke.path, (message, call) => this.#revoke(message, call)),
      unary(rpcs.leaseTimeToLive.path, (message, call) => this.#timeToLive(message, call)),
      unary(rpcs.leaseLeases.path, (message, call) => this.#leases(message, call)),
      streaming(rpcs.leaseKeepAlive.path, (call) => new KeepAliveStream(this.#context, call)),
    ];
  }

  #grant(message: Buffer, call: UnaryCall): void {
    // Without an id the store chooses.
    const { ID: id = 0n, TTL = 0 } = readRequest(rpcs.leaseGrant.request, message);
    const { MAX_SAFE_INTEGER } = Number;
    const ttlSeconds = Math.min(Math.max(TTL, -MAX_SAFE_INTEGER), MAX_SAFE_INTEGER);
    const askedAtMs = performance.now();
    this.#context.submit(call, message.length, { type: "leaseGrant", id, ttlSeconds }, (result) => {
      if (result.type !== "leaseGrant") return unexpected(call, result.type);
      const header = this.#context.responseHeader(result.revision);
      const reply = (TTL: number) =>
        call.reply(encodeFrame(rpcs.leaseGrant.response, { header, ID: result.id, TTL }));
      const leftSeconds = ttlSecondsNow(this.#context.backend, result, performance.now() - askedAtMs);
      if (leftSeconds === result.ttlSeconds) reply(leftSeconds);
      else this.#renew(call, result.id, reply);
    });
  }

  /** Gives a lease its whole time again, of which a part has gone by before its client knows of it. Few read what time they are told. */
  #renew(call: UnaryCall, id: bigint, reply: (ttlSeconds: number) => void): void {
    const context = this.#context;
    const [operation, askedAtMs] = [{ type: "leaseKeepAlive", id } as const, performance.now()];
    const asked = context.access.asked(call, operation);
    // Not under the name of a request to all masters, which is too old by now.
    context.counted(call, (answered) =>
      context.order(call, operation, asked, undefined, (result) => {
        answered();
        if (call.finished) return;
        call.attempt(() => {
          const isRenewed = typeof result !== "string" && result.type === "leaseKeepAlive";
          const leftSeconds = isRenewed
            ? ttlSecondsNow(context.backend, result, performance.now() - askedAtMs)
            : 0;
          if (leftSeconds !== undefined && leftSeconds > 0) reply(leftSeconds);
          // A refusal would say that the grant was not done.
          else call.fail(BACKEND_STATUS.timeout);
        });
      }),
    );
  }

  #revoke(message: Buffer, call: UnaryCall): void {
    const { ID: id = 0n } = readRequest(rpcs.leaseRevoke.request, message);
    this.#context.submit(call, message.length, { type: "leaseRevoke", id }, (result) => {
      if (result.type !== "leaseRevoke") return unexpected(call, result.type);
      const header = this.#context.responseHeader(result.revision);
      call.reply(encodeFrame(rpcs.leaseRevoke.response, { header }));
    });
  }

  #timeToLive(message: Buffer, call: UnaryCall): void {
    const { ID = 0n, keys = false } = readRequest(rpcs.leaseTimeToLive.request, message);
    if (keys) this.#context.readInParts(call, false, () => this.#replyWithKeys(call, ID));
    else
      this.#context.fenced(call, () =>
        call.reply(encodeFrame(rpcs.leaseTimeToLive.response, this.#timeOf(call, ID))),
      );
  }

  /** The answer but for its keys. */
  #timeOf(call: UnaryCall, ID: bigint) {
    const { access, backend } = this.#context;
    access.toAsk(call);
    const lease = backend.store.leaseTimeToLive(ID);
    // Agreed time stands still while nobody writes. Rather too little is left than too much: a client may hold a lock by it.
    const nowMs = Math.max(backend.store.timeMs, backend.nowMs());
    return {
      header: this.#context.responseHeader(this.#context.revision),
      ID,
      // etcd's answer for a lease that it does not know.
      TTL: lease === undefined ? -1 : Math.floor(Math.max(lease.expiresAtMs - nowMs, 0) / 1000),
      grantedTTL: lease?.grantedTtlSeconds ?? 0,
    };
  }

  /** In parts: a request of a few bytes names thousands of keys. They come in any order, as etcd's do. */
  *#replyWithKeys(call: UnaryCall, ID: bigint): Generator<void, void, void> {
    const { response } = rpcs.leaseTimeToLive;
    const pieces = [encodeMessage(response, this.#timeOf(call, ID))];
    const keys = [...(this.#context.backend.store.leaseTimeToLive(ID)?.keys ?? [])];
    // Once as they are, for they may be deleted meanwhile, and once encoded.
    call.hold(keys.reduce((sum, key) => sum + LISTED_SIZE_BYTES + 2 * key.length, 0));
    for (let at = 0; at < keys.length; at += LISTED_AT_ONCE) {
      if (at > 0) yield;
      const part = keys.slice(at, at + LISTED_AT_ONCE);
      this.#context.access.toReadKeys(call, part);
      pieces.push(encodeMessage(response, { keys: part }));
    }
    call.replyInPieces(frameOfPieces(pieces));
  }

  #leases(message: Buffer, call: UnaryCall): void {
    readRequest(rpcs.leaseLeases.request, message);
    this.#context.readInParts(call, false, () => this.#replyLeases(call));
  }

  /** Who lists leases must be allowed to read all their keys, as with etcd. */
  *#checkLeases(call: UnaryCall, leases: readonly { readonly keys: KeySet }[]): Generator<void, void, void> {
    const { access, backend } = this.#context;
    access.toAsk(call);
    if (!backend.store.auth.isEnabled) return;
    let looked = 0;
    for (const lease of leases) {
      // No copy of its keys, which thousands of calls might hold; and no more than it has now, whatever is attached meanwhile.
      const keys = lease.keys.values();
      let left = lease.keys.size;
      do {
        const count = Math.min(left, LISTED_AT_ONCE);
        access.toReadKeys(
          call,
          Array.from({ length: count }, () => keys.next().value).filter((key) => key !== undefined),
        );
        left -= count;
        looked += 1 + count;
        if (looked < LISTED_AT_ONCE) continue;
        looked = 0;
        yield;
      } while (left > 0);
    }
  }

  /** In parts: there may be millions, and everybody else would wait. */
  *#replyLeases(call: UnaryCall): Generator<void, void, void> {
    const { response } = rpcs.leaseLeases;
    this.#context.access.toAsk(call);
    // Before it is taken: thousands of calls may be at this point together.
    call.hold(this.#context.backend.store.leaseListSizeBytes);
    yield;
    const header = this.#context.responseHeader(this.#context.revision);
    const parts = this.#context.backend.store.leasesInParts();
    let next = parts.next();
    for (; !next.done; next = parts.next()) yield;
    const leases = next.value;
    yield* this.#checkLeases(call, leases);
    const pieces = [encodeMessage(response, { header })];
    let sizeBytes = pieces[0]!.length;
    for (let at = 0; at < leases.length; at += LISTED_AT_ONCE) {
      const piece = leases.slice(at, at + LISTED_AT_ONCE).map(({ id }) => ({ ID: id }));
      const encoded = encodeMessage(response, { leases: piece });
      pieces.push(encoded);
      sizeBytes += encoded.length;
      call.hold(sizeBytes + LISTED_SIZE_BYTES * leases.length);
      yield;
    }
    call.replyInPieces(frameOfPieces(pieces));
  }
}

type Renewal = Extract<OperationResult, { type: "leaseKeepAlive" }>;

/**
 * The seconds that can be promised now; undefined where that is none. This master may have executed the grant or renewal seconds after the
 * others, and its answer may have waited behind that of another lease.
 */
function ttlSecondsNow(
  backend: Backend,
  result: Pick<Renewal, "id" | "ttlSeconds">,
  tookMs: number,
): number | undefined {
  if (tookMs <= RENEWAL_LATE_MS || result.ttlSeconds === 0) return result.ttlSeconds;
  const lease = backend.store.leaseTimeToLive(result.id);
  if (lease === undefined) return 0;
  // A clock that is ahead takes no more than the wait. To round is right, for a lease ends half a second after its time.
  const leftMs = Math.max(lease.expiresAtMs - backend.nowMs(), result.ttlSeconds * 1000 - tookMs);
  const ttlSeconds = Math.min(result.ttlSeconds, Math.round(leftMs / 1000));
  // 0 would say that it is gone, and after an outage it gets its time again.
  return ttlSeconds > 0 ? ttlSeconds : undefined;
}

interface AwaitedRenewal {
  readonly askedAtMs: number;
  /** Undefined while it is still to come. */
  result: Renewal | undefined;
  /** It counts as a request of its client until it is sent: all that wait behind another one are encoded in one step. */
  readonly answered: () => void;
}

/** One LeaseKeepAlive call: renewals are ordered, and answered in the order in which they came. */
class KeepAliveStream implements StreamHandler {
  readonly #context: ServiceContext;
  readonly #call: StreamCall;
  /** In the order of the requests. */
  readonly #answers: AwaitedRenewal[] = [];
  #halfClosed = false;
  #paused = false;

  constructor(context: ServiceContext, call: StreamCall) {
    this.#context = context;
    this.#call = call;
  }

  message(message: Buffer): void {
    const { ID: id = 0n } = readRequest(rpcs.leaseKeepAlive.request, message);
    const { access, backend } = this.#context;
    const reason = backend.unavailable();
    if (reason !== undefined) {
      this.#call.finish(BACKEND_STATUS[reason]);
      return;
    }
    const operation = { type: "leaseKeepAlive", id } as const;
    const asked = access.asked(this.#call, operation);
    this.#context.counted(this.#call, (answered) => {
      const answer: AwaitedRenewal = { askedAtMs: performance.now(), result: undefined, answered };
      this.#answers.push(answer);
      const done = (result: OperationResult | BackendErrorCode): void => {
        this.#call.attempt(() => this.#answered(answer, result));
        if (this.#call.finished) answered();
      };
      this.#context.order(this.#call, operation, asked, undefined, done);
    });
    this.#balance();
  }

  #answered(answer: AwaitedRenewal, result: OperationResult | BackendErrorCode): void {
    if (this.#call.finished) return;
    if (typeof result === "string") {
      this.#call.finish(BACKEND_STATUS[result]);
      return;
    }
    if (result.type === "error") {
      this.#call.finish(STORE_STATUS[result.error]);
      return;
    }
    if (result.type !== "leaseKeepAlive") {
      throw new TypeError(`the backend answered a keep-alive with a result of kind ${result.type}`);
    }
    answer.result = result;
    this.#flush();
  }

  #flush(): void {
    for (let next = this.#answers[0]; next?.result !== undefined; next = this.#answers[0]) {
      this.#answers.shift();
      next.answered();
      const TTL = ttlSecondsNow(this.#context.backend, next.result, performance.now() - next.askedAtMs);
      if (TTL === undefined) {
        this.#call.finish(BACKEND_STATUS.timeout);
        return;
      }
      const header = this.#context.responseHeader(next.result.revision);
      this.#call.write(encodeFrame(rpcs.leaseKeepAlive.response, { header, ID: next.result.id, TTL }));
    }
    if (this.#halfClosed && this.#answers.length === 0) this.#call.finish();
    else this.#balance();
  }

  /** Reads no further requests while too many wait for an answer, or answers for the client. */
  #balance(): void {
    const { keepAlivesPerStreamMax, streamBufferSizeBytesMax } = this.#context.limits;
    const full =
      this.#answers.length >= keepAlivesPerStreamMax || this.#call.bufferedBytes >= streamBufferSizeBytesMax;
    if (full === this.#paused || this.#call.finished) return;
    this.#paused = full;
    if (full) this.#call.pause();
    else this.#call.resume();
  }

  halfClose(): void {
    this.#halfClosed = true;
    if (this.#answers.length === 0) this.#call.finish();
  }

  drain(): void {
    this.#balance();
  }

  close(): void {
    // The others count until the backend is done with them.
    for (const { result, answered } of this.#answers.splice(0)) if (result !== undefined) answered();
  }
}
