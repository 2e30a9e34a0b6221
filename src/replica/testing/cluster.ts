/**
 * A small cluster in one process for unit tests: messages arrive in order after one millisecond, logs are
 * durable at once. The simulator (simulator/) is the place for everything else.
 */

import { assert } from "../../base/assert.ts";
import { equalBytes, fromByteString, toByteString } from "../../base/bytes.ts";
import type { Hasher, Signer, Verifier } from "../../base/crypto.ts";
import { type Member, Membership } from "../../consensus/membership.ts";
import { encodeMessage, type Message } from "../../consensus/messages.ts";
import type { ConsensusOptions } from "../../consensus/options.ts";
import type { LogReader } from "../../consensus/past-bodies.ts";
import { MemoryEngine } from "../../storage/memory-engine.ts";
import type { Operation, OperationResult } from "../../store/types.ts";
import type { AnyOperation, ClusterResult } from "../cluster-operation.ts";
import type { LogRecord, LogRecovery, ReplicaOutput, TraceEvent } from "../contract.ts";
import type { Replica } from "../replica.ts";
import { type Operators, type SignedChange, soleOperator } from "../signed-change.ts";
import { Succession } from "../succession.ts";
import { timedAs } from "./timed.ts";

const HASH_START = Int32Array.of(0x9e3779b9, 0x85ebca6b, 0xc2b2ae35, 0x27d4eb2f, 1, 2, 3, 4);
/** One for all calls: a buffer of its own would cost each of them more than the hash. */
const state = new Int32Array(new ArrayBuffer(HASH_START.byteLength));
const stateBytes = new Uint8Array(state.buffer);

/** A quick 32-byte hash without cryptographic strength. */
export const testHasher: Hasher = {
  hash(...parts) {
    state.set(HASH_START);
    let lane = 0;
    let last = state[0]!;
    for (const part of parts) {
      for (let i = 0; i < part.length; i++) {
        lane = (lane + 1) & 7;
        last = (Math.imul(state[lane]! ^ part[i]!, 0x01000193) + last) | 0;
        state[lane] = last;
      }
    }
    for (let round = 0; round < 32; round++) {
      const i = round & 7;
      const mixed = state[i]! ^ (state[(i + 7) & 7]! >>> 15);
      state[i] = Math.imul(mixed, 0x85ebca6b) ^ (mixed >>> 13);
    }
    return stateBytes.slice();
  },
};

export function testSigner(member: number): Signer {
  return {
    sign(statement) {
      const digest = testHasher.hash(new Uint8Array([member]), statement);
      const signature = new Uint8Array(64);
      signature.set(digest);
      signature.set(digest, 32);
      return signature;
    },
  };
}

export const testVerifier: Verifier = {
  verify(publicKey, statement, signature) {
    return equalBytes(testSigner(publicKey[0]!).sign(statement), signature);
  },
};

export const OPERATOR = 200;
export const OPERATOR_KEY: Uint8Array = new Uint8Array(32).fill(OPERATOR);
/** Signs changes of settings of a test cluster. */
export const testOperator: Signer = testSigner(OPERATOR);

export function testMembership(n: number): Membership {
  const members: Member[] = Array.from({ length: n }, (_, i) => ({
    name: `m${i}`,
    id: BigInt(i + 1),
    publicKey: new Uint8Array(32).fill(i),
  }));
  return new Membership(1n, 1, members, testHasher);
}

class Node implements LogReader {
  succession!: Succession;
  engine = new MemoryEngine();
  log: LogRecord[] = [];
  /** Records up to this one are on disk; a crash loses the others. */
  durable = 0;
  /** Up to this one the replica asked for it. */
  asked = 0;
  diskStalls = false;
  up = true;
  /** As in the process (node/host-loop.ts), it gets `work` only where it has asked for it, or a client for something. */
  wantsWork = false;
  incarnation = 1;
  /** With what it began, where it came later. */
  told: SignedChange | undefined;

  /** Records that were read again. */
  readCount = 0;

  get firstSequence(): number {
    return this.log[0]?.sequence ?? 1;
  }

  read(sequence: number): Uint8Array | undefined {
    this.readCount++;
    return this.log.find((record) => record.sequence === sequence)?.record;
  }

  /** The one of the newest view. */
  get replica(): Replica {
    return this.succession.replica;
  }
}

/** Options of the replicas, and which replica runs: one with a planted bug (lab/mutants), or the real one. */
export type TestOptions = Partial<ConsensusOptions> & {
  readonly replica?: typeof Replica | undefined;
  readonly inspectionRateMib?: number;
  /** What each slice of long work is said to take. */
  readonly sliceMs?: number;
};

export class TestCluster {
  readonly membership: Membership;
  readonly nodes: Node[] = [];
  readonly traces: { readonly member: number; readonly event: TraceEvent }[] = [];
  readonly results = new Map<number, OperationResult | string>();
  /** Requests whose clients wait no more. */
  readonly givenUp = new Set<number>();
  readonly clusterResults = new Map<number, ClusterResult>();
  /** Messages for which this returns true are lost. */
  drop: (from: number, to: number, bytes: Uint8Array) => boolean = () => false;
  /** What leaves instead of a message: how a member is made to lie. Undefined leaves it as it is. */
  alter: (from: number, to: number, bytes: Uint8Array) => readonly Uint8Array[] | undefined = () => undefined;
  /** Sees every output of every member, in order. */
  observe: (member: number, output: ReplicaOutput) => void = () => {};
  /** By how much the clock of each member's machine is wrong. */
  readonly clockAheadMs: number[];
  /** The newest rules of execution that each member knows, from its next start. */
  readonly rules: number[];
  /** Those of the genesis. */
  readonly #firstRules: number;
  /** What the genesis of each member says of the quota; changes count from its next start. */
  readonly quotaBytes: (number | undefined)[];
  now = 1_000;
  #queue: { readonly from: number; readonly to: number; readonly bytes: Uint8Array }[] = [];
  #nextId = 1;
  readonly #options: (member: number) => TestOptions;

  readonly #operators: Operators;

  /** @param options for all members, or for each by its index */
  constructor(
    n = 4,
    options: TestOptions | ((member: number) => TestOptions) = {},
    quotaBytes: readonly number[] = [],
    operators: Operators = soleOperator(OPERATOR_KEY),
    firstRules = 1,
  ) {
    this.#firstRules = firstRules;
    this.#operators = operators;
    this.clockAheadMs = new Array(n).fill(0);
    this.rules = new Array(n).fill(firstRules);
    this.quotaBytes = Array.from({ length: n }, (_, member) => quotaBytes[member]);
    this.membership = testMembership(n);
    this.#options = typeof options === "function" ? options : () => options;
    for (let i = 0; i < n; i++) {
      const node = new Node();
      this.nodes.push(node);
      node.succession = this.#make(i, "fresh");
    }
    for (let i = 0; i < n; i++) this.#linkAll(i);
  }

  #make(self: number, state: LogRecovery["state"]): Succession {
    const node = this.nodes[self]!;
    const quotaBytes = this.quotaBytes[self];
    const { replica, inspectionRateMib, sliceMs = 0, ...options } = this.#options(self);
    return new Succession({
      timed: timedAs(sliceMs),
      genesis: this.membership,
      makeReplica: replica && ((config) => new replica(config)),
      told: node.told,
      self,
      signer: testSigner(self),
      verifier: testVerifier,
      hasher: testHasher,
      engine: node.engine,
      log: node,
      incarnation: node.incarnation,
      beginning: {
        operators: this.#operators,
        rules: this.#firstRules,
        settings: quotaBytes === undefined ? {} : { quotaBytes },
      },
      rules: this.rules[self]!,
      ...(inspectionRateMib === undefined ? {} : { inspectionRateMib }),
      recovery: { records: [...node.log], nextSequence: (node.log.at(-1)?.sequence ?? 0) + 1, state },
      // The least: transfers of states begin soonest. No fast instances, where a test does not ask for them.
      options: { keptCheckpoints: 1, heldBodiesSizeBytes: 0, certifyInstances: 1, ...options },
    });
  }

  #linkAll(self: number): void {
    for (let peer = 0; peer < this.nodes.length; peer++) {
      if (peer === self || !this.nodes[peer]!.up) continue;
      this.#step(self, { type: "linkUp", peer });
      this.#step(peer, { type: "linkUp", peer: self });
    }
  }

  #step(self: number, input: Parameters<Replica["step"]>[0]): void {
    const node = this.nodes[self];
    // Others may know of a new member before it is started.
    if (!node?.up) return;
    if (input.type === "work" && !node.wantsWork) return;
    if (input.type === "work") node.wantsWork = false;
    else if (input.type === "submit" || input.type === "fence") node.wantsWork = true;
    const out: ReplicaOutput[] = [];
    node.succession.step(
      input,
      { monotonicMs: this.now, wallMs: 1_700_000_000_000 + this.now + this.clockAheadMs[self]! },
      out,
    );
    let durable = 0;
    for (const output of out) {
      this.observe(self, output);
      if (output.type === "send") {
        for (const bytes of this.alter(self, output.to, output.bytes) ?? [output.bytes]) {
          this.#queue.push({ from: self, to: output.to, bytes });
        }
      } else if (output.type === "append") {
        node.log.push({ sequence: output.sequence, record: output.record });
        if (output.sync) durable = output.sequence;
      } else if (output.type === "truncate") {
        node.log = node.log.filter((record) => record.sequence >= output.before);
      } else if (output.type === "trace") this.traces.push({ member: self, event: output.event });
      else if (output.type === "result") this.results.set(output.id, output.result);
      else if (output.type === "clusterResult") this.clusterResults.set(output.id, output.result);
      else if (output.type === "failed") this.results.set(output.id, output.reason);
      else if (output.type === "fenced") this.results.set(output.id, "fenced");
      else if (output.type === "moreWork") node.wantsWork = true;
    }
    if (durable > 0) node.asked = durable;
    this.#syncDisk(self);
  }

  #syncDisk(self: number): void {
    const node = this.nodes[self]!;
    if (node.diskStalls || node.asked <= node.durable) return;
    node.durable = node.asked;
    this.#step(self, { type: "durable", sequence: node.durable });
  }

  /** While it stalls nothing that the member appends reaches its disk. */
  stallDisk(member: number, stalls: boolean): void {
    this.nodes[member]!.diskStalls = stalls;
    this.#syncDisk(member);
  }

  /** A message that `from` did not think of itself; `alter` does not see it. */
  send(from: number, to: number, message: Message | Uint8Array): void {
    const bytes = message instanceof Uint8Array ? message : encodeMessage(message);
    this.#queue.push({ from, to, bytes });
  }

  submit(member: number, operation: AnyOperation, timeoutMs?: number): number {
    const id = this.#nextId++;
    const until = timeoutMs === undefined ? {} : { untilMs: this.now + timeoutMs };
    this.#step(member, { type: "submit", id, operation, ...until, isAwaited: () => !this.givenUp.has(id) });
    return id;
  }

  fence(member: number): number {
    const id = this.#nextId++;
    this.#step(member, { type: "fence", id });
    return id;
  }

  handOver(member: number): void {
    this.#step(member, { type: "handOver" });
  }

  kill(member: number): void {
    this.nodes[member]!.up = false;
    for (let peer = 0; peer < this.nodes.length; peer++) {
      if (peer !== member) this.#step(peer, { type: "linkDown", peer: member });
    }
  }

  /** Tells one end of a link that it is up or down. What gets through is for `drop` to say. */
  link(member: number, type: "linkUp" | "linkDown", peer: number): void {
    this.#step(member, { type, peer });
  }

  /** kill -9 with a loss of power: records that nobody asked to sync are gone. */
  crash(member: number): void {
    this.kill(member);
    const node = this.nodes[member]!;
    node.log = node.log.filter(({ sequence }) => sequence <= node.durable);
  }

  start(member: number, state: LogRecovery["state"] = "clean"): void {
    const node = this.nodes[member]!;
    node.incarnation += 1;
    node.up = true;
    if (state === "lost") {
      node.log = [];
      node.durable = 0;
      node.asked = 0;
      node.engine = new MemoryEngine();
    }
    node.succession = this.#make(member, state);
    this.#linkAll(member);
  }

  /** Has all started again, one after the other, with these rules of execution, which are in force then. */
  upgrade(rules: number): void {
    this.run(50);
    for (let member = 0; member < this.nodes.length; member++) {
      this.kill(member);
      this.rules[member] = rules;
      this.start(member);
      this.run(1_500);
    }
    assert(this.nodes[0]!.replica.cluster.rules === rules, "all know these rules");
  }

  /** A further master, which begins in the view that the operator gives it. Returns its number. */
  join(told: SignedChange): number {
    const number = this.nodes.length;
    const node = new Node();
    node.told = told;
    this.nodes.push(node);
    this.clockAheadMs.push(0);
    this.rules.push(this.rules[0]!);
    node.succession = this.#make(number, "fresh");
    this.#linkAll(number);
    return number;
  }

  /** Lets time pass in steps of one millisecond. */
  run(durationMs: number): void {
    for (let i = 0; i < durationMs; i++) {
      this.now += 1;
      const messages = this.#queue;
      this.#queue = [];
      for (const { from, to, bytes } of messages) {
        if (!this.nodes[from]!.up || this.drop(from, to, bytes)) continue;
        this.#step(to, { type: "message", from, bytes });
      }
      for (let self = 0; self < this.nodes.length; self++) {
        if (this.now % 10 === 0) this.#step(self, { type: "tick" });
        this.#step(self, { type: "work" });
      }
    }
  }
}

/** A put of short texts. */
export function put(key: string, value: string): Operation {
  return {
    type: "put",
    put: {
      key,
      value: fromByteString(value),
      lease: 0n,
      prevKv: false,
      ignoreValue: false,
      ignoreLease: false,
    },
  };
}

/** What a member has under a key, with its version; nothing where it has none. */
export function readKey(
  cluster: TestCluster,
  member: number,
  key: string,
): [value: string, version: number][] {
  const range = { key, rangeEnd: "", limit: 0, revision: 0, sortOrder: 0, sortTarget: 0 } as const;
  const none = { minModRevision: 0, maxModRevision: 0, minCreateRevision: 0, maxCreateRevision: 0 };
  const flags = { serializable: true, keysOnly: false, countOnly: false };
  const { kvs } = cluster.nodes[member]!.replica.store.range({ ...range, ...none, ...flags });
  return kvs.map(({ value, version }) => [toByteString(value), version]);
}
