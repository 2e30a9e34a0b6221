/**
 * Random operations, all from one seed. Swarm style: for some thousand operations at a time some kinds of
 * operation are left out and the others weighted at random, over a small set of keys of their own; so that runs
 * get far into corners (many deletes, only leases, huge transactions) that an even mix never reaches.
 */
import { AuthGenerator, CALLERS } from "./auth-generator.ts";
import {
  leavesIdToStore,
  type Operation,
  type RevisionReference,
  type SymbolicMessage,
  type SymbolicValue,
} from "./operation.ts";
import { QueueGenerator } from "./queue-generator.ts";
import { RequestGenerator } from "./request-generator.ts";
import { OWN_ANSWERS } from "./rpcs.ts";

type Maker = (generator: Generator) => Operation;

/** Every kind of operation with its usual weight. */
const makers: { readonly [name: string]: readonly [number, Maker] } = {
  range: [30, (g) => g.call("range", g.range())],
  rangeStream: [6, (g) => g.call("rangeStream", g.rangeStream())],
  put: [22, (g) => g.call("put", g.put())],
  deleteRange: [8, (g) => g.call("deleteRange", g.deleteRange())],
  txn: [16, (g) => g.call("txn", g.txn(0))],
  kubernetes: [6, (g) => g.call("txn", g.kubernetesTxn())],
  hugeTxn: [0.3, (g) => g.call("txn", g.hugeTxn())],
  compact: [0.5, (g) => g.call("compact", g.compact())],
  leaseGrant: [1.5, (g) => g.grant()],
  leaseRevoke: [1, (g) => g.call("leaseRevoke", { ID: g.lease() })],
  leaseKeepAlive: [1, (g) => g.call("leaseKeepAlive", { ID: g.lease() })],
  leaseTimeToLive: [2, (g) => g.call("leaseTimeToLive", { ID: g.lease(), keys: g.random.chance(0.6) })],
  leaseLeases: [0.5, (g) => g.call("leaseLeases", {})],
  alarm: [0.2, (g) => g.call("alarm", { action: 0 })],
  hashKv: [0.5, (g) => g.call("hashKv", g.hashKv())],
  auth: [1.5, (g) => g.auth()],
  queue: [2, (g) => g.queue()],
  ownAnswer: [0.2, (g) => g.call(g.random.pick(OWN_ANSWERS), {})],
  noMember: [0.1, (g) => g.call(g.random.pick(["memberRemove", "memberPromote"] as const), { ID: 7 })],
  noMemberUpdate: [0.05, (g) => g.call("memberUpdate", { ID: 7, peerURLs: ["https://127.0.0.1:1"] })],
  noMemberAdd: [
    0.05,
    (g) => g.call("memberAdd", { peerURLs: g.random.pick([[], ["no url"], ["ftp://a:1"]]) }),
  ],
  moveLeader: [0.1, (g) => g.call("moveLeader", g.random.chance(0.5) ? { targetID: 7 } : {})],
  noDowngrade: [0.05, (g) => g.call("downgrade", { action: g.random.below(2), version: "none" })],
  health: [
    0.1,
    (g) =>
      g.call(g.random.pick(["healthCheck", "healthWatch"] as const), { service: g.random.pick(["", "a"]) }),
  ],
  healthList: [0.05, (g) => g.call("healthList", {})],
  big: [0.2, (g) => g.big()],
  watch: [2, (g) => g.watch()],
  watchCancel: [0.8, (g) => g.watchCancel()],
  watchProgress: [0.5, (g) => ({ kind: "watchProgress", stream: g.random.below(STREAM_COUNT) })],
  watchClose: [0.2, (g) => ({ kind: "watchClose", stream: g.random.below(STREAM_COUNT) })],
};

const STREAM_COUNT = 6;
const EPOCH_OPERATIONS = 1500;
/** For so long no store chooses the id of a lease: ids are in what HashKV covers, whose hashes differ from then on. */
const HASHED_OPERATIONS = 8000;

export class Generator extends RequestGenerator {
  #weights: readonly (readonly [number, Maker])[] = [];
  #weightSum = 0;
  #left = 0;
  #drawn = 0;
  readonly #auth = new AuthGenerator();
  readonly #queues = new QueueGenerator();

  next(): Operation {
    if (this.#left === 0) this.#startEpoch();
    this.#left -= 1;
    this.#drawn += 1;
    let point = (this.random.u32() / 0x100000000) * this.#weightSum;
    for (const [weight, maker] of this.#weights) {
      point -= weight;
      if (point < 0) return maker(this);
    }
    return makers.range![1](this);
  }

  #startEpoch(): void {
    const random = this.random;
    this.#left = random.between(EPOCH_OPERATIONS / 2, EPOCH_OPERATIONS * 2);
    const weights: (readonly [number, Maker])[] = [];
    for (const [weight, maker] of Object.values(makers)) {
      if (random.chance(0.15)) continue;
      weights.push([weight * 2 ** random.between(-2, 2), maker]);
    }
    this.#weights = weights;
    this.#weightSum = weights.reduce((sum, [weight]) => sum + weight, 0);
    this.changeKeys();
  }

  call(rpc: Extract<Operation, { kind: "call" }>["rpc"], request: SymbolicMessage): Operation {
    const { random } = this;
    const as = random.chance(0.1) ? { as: random.pick(CALLERS) } : {};
    return { kind: "call", rpc, member: random.below(16), request, ...(endsBeforeKey(request) ? {} : as) };
  }

  grant(): Operation {
    const request = this.leaseGrant();
    return leavesIdToStore(request) && this.#drawn <= HASHED_OPERATIONS
      ? this.grant()
      : this.call("leaseGrant", request);
  }

  auth(): Operation {
    const { rpc, request } = this.#auth.next(this.random, this.key());
    return this.call(rpc, request);
  }

  queue(): Operation {
    return this.call(...this.#queues.next(this.random));
  }

  /** Big values, requests above the limits, and deletes of many big values at once (watchers get fragments). */
  big(): Operation {
    const random = this.random;
    const kib = 1024;
    switch (random.below(16)) {
      case 0:
        return this.call("put", { key: this.key(), value: { $fill: "L", sizeBytes: 1600 * kib } });
      case 1:
        return this.call("put", { key: this.key(), value: { $fill: "M", sizeBytes: 2300 * kib } });
      case 2:
        return this.call("deleteRange", { key: "big/", range_end: "big0", prev_kv: random.chance(0.3) });
      default:
        return this.call("put", {
          key: `big/${random.below(8)}`,
          value: { $fill: random.pick(["a", "b"]), sizeBytes: 400 * kib },
        });
    }
  }

  watch(): Operation {
    const random = this.random;
    const request: { [field: string]: SymbolicMessage[string] } = this.interval(0.2);
    // A short prefix of big keys now and then, to see what the big deletes bring.
    if (random.chance(0.1)) Object.assign(request, { key: "big/", range_end: "big0" });
    if (random.chance(0.6)) request.prev_kv = true;
    if (random.chance(0.3)) request.fragment = true;
    if (random.chance(0.3)) request.progress_notify = true;
    if (random.chance(0.25)) request.filters = random.pick([[0], [1], [0, 1], [1, 1]]);
    if (random.chance(0.15)) request.watch_id = random.between(1, 5);
    const member = random.below(16);
    const stream = random.below(STREAM_COUNT);
    switch (random.below(6)) {
      case 0:
        request.start_revision = random.pick<RevisionReference>([
          { $revision: "head", delta: -random.below(200) },
          { $revision: "head", delta: -random.below(5) },
          { $revision: "compact", delta: random.below(4) },
        ]);
        break;
      case 1:
        request.start_revision = random.pick<RevisionReference>([
          { $revision: "head", delta: random.between(1, 30) },
          { $revision: "compact", delta: -random.between(1, 3) },
          { $revision: "absolute", delta: random.pick([1, -1, -3]) },
        ]);
        break;
      default:
    }
    return { kind: "watch", stream, member, request };
  }

  watchCancel(): Operation {
    const random = this.random;
    return {
      kind: "watchCancel",
      stream: random.below(STREAM_COUNT),
      nth: random.below(16),
      unknown: random.chance(0.1),
    };
  }
}

/** Whether a user may ask etcd for a range that ends before it begins depends on the shape of a tree of his permissions. */
function endsBeforeKey(value: SymbolicValue | undefined): boolean {
  if (typeof value !== "object") return false;
  const { key, range_end: end } = value as SymbolicMessage;
  if (typeof key === "string" && typeof end === "string" && end > "\0" && end < key) return true;
  return Object.values(value).some(endsBeforeKey);
}
