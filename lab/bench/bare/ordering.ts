/**
 * The messages, hashes, signatures and syncs of KmMR's agreement while nothing fails (docs/protocol.md), and nothing else: no
 * check, no bound, no timer, no evidence and no other leader. What KmMR takes beyond this is what its defences cost.
 */
import { Reader, Writer } from "../../../src/base/codec.ts";
import type { Hasher, Signer } from "../../../src/base/crypto.ts";
import { BUNDLE_SIZE_BYTES, BUNDLES_IN_FLIGHT_MAX } from "../../../src/base/limits.ts";
import { quorumSize } from "../../../src/consensus/membership.ts";

const LEADER = 0;
/** As consensus/fast-path.ts. */
const FAST_OPERATIONS_MAX = 8;
/** As replica/bundling.ts. */
const BUNDLES_IN_FLIGHT = BUNDLES_IN_FLIGHT_MAX / 2;

const Kind = { bundle: 1, propose: 2, write: 3, accept: 4, fence: 5, fenceReply: 6, heartbeat: 7 } as const;

export interface OrderingHost {
  readonly self: number;
  readonly members: number;
  readonly hasher: Hasher;
  readonly signer: Signer;
  /** In order, and without loss. */
  send(to: number, message: Uint8Array): void;
  /** Calls back when the records are on disk. */
  log(records: readonly Uint8Array[], done: () => void): void;
  /** A decided instance. This member's own operations come in the order in which they were submitted. */
  execute(timeMs: number, bundles: readonly Bundle[]): void;
}

export interface Bundle {
  readonly origin: number;
  readonly operations: readonly Uint8Array[];
  readonly message: Uint8Array;
  readonly digest: Uint8Array;
}

interface Proposal {
  readonly timeMs: number;
  readonly isFast: boolean;
  /** How many of its next bundles each origin has in it. */
  readonly counts: readonly number[];
  readonly message: Uint8Array;
}

interface Instance {
  proposal?: Proposal | undefined;
  /** Once all are here. */
  bundles?: readonly Bundle[];
  digest?: Uint8Array;
  writes: number;
  accepts: number;
  isLogging: boolean;
}

export class BareOrdering {
  readonly #host: OrderingHost;
  readonly #quorum: number;
  readonly #writer = new Writer();
  readonly #waiting: Uint8Array[] = [];
  #inFlight = 0;
  /** By origin, those that are in no instance yet. */
  readonly #held: Bundle[][];
  readonly #instances = new Map<number, Instance>();
  #executed = 0;
  #voted = 0;
  #unfenced: (() => void)[] = [];
  #fence: { readonly waiters: (() => void)[]; replies: number; cid: number } | undefined;
  #fenceNumber = 0;
  readonly #fenced: { readonly waiters: (() => void)[]; readonly cid: number }[] = [];

  constructor(host: OrderingHost) {
    this.#host = host;
    this.#quorum = quorumSize(host.members);
    this.#held = Array.from({ length: host.members }, () => []);
  }

  /** It leaves with the next `endTurn`. */
  submit(operation: Uint8Array): void {
    this.#waiting.push(operation);
  }

  /** Calls back when all that any member had executed by now is executed here. The question leaves with the next `endTurn`. */
  fence(done: () => void): void {
    this.#unfenced.push(done);
  }

  /** Whether `endTurn` has something to send. */
  get hasWork(): boolean {
    const mayBundle = this.#waiting.length > 0 && this.#inFlight < BUNDLES_IN_FLIGHT;
    return mayBundle || (this.#unfenced.length > 0 && this.#fence === undefined);
  }

  /** All that clients have asked for in a turn shares one message. */
  endTurn(): void {
    while (this.#waiting.length > 0 && this.#inFlight < BUNDLES_IN_FLIGHT) this.#bundle();
    if (this.#unfenced.length > 0 && this.#fence === undefined) {
      this.#fence = { waiters: this.#unfenced, replies: 1, cid: this.#voted };
      this.#unfenced = [];
      this.#toOthers(
        this.#writer
          .u8(Kind.fence)
          .u53(++this.#fenceNumber)
          .finishShared(),
      );
    }
    this.#advance();
  }

  /** Says that this member is alive, which nobody looks at. */
  heartbeat(): void {
    this.#toOthers(Uint8Array.of(Kind.heartbeat));
  }

  /** The bytes are only lent. */
  receive(from: number, message: Uint8Array): void {
    const reader = new Reader(message);
    const kind = reader.u8();
    if (kind === Kind.heartbeat) return;
    if (kind === Kind.bundle) this.#hold(from, new Uint8Array(message));
    else if (kind === Kind.fence) {
      const reply = this.#writer.u8(Kind.fenceReply).u53(reader.u53()).u53(this.#voted);
      this.#host.send(from, reply.finishShared());
    } else if (kind === Kind.fenceReply) this.#takeReply(reader.u53(), reader.u53());
    else {
      const cid = reader.u53();
      if (cid <= this.#executed) return;
      const instance = this.#instance(cid);
      if (kind === Kind.write) instance.writes++;
      else if (kind === Kind.accept) instance.accepts++;
      else {
        const [timeMs, isFast] = [reader.u53(), reader.boolean()];
        const counts = this.#held.map(() => reader.u16());
        instance.proposal = { timeMs, isFast, counts, message: new Uint8Array(message) };
      }
    }
    this.#advance();
  }

  #bundle(): void {
    let count = 0;
    let sizeBytes = 0;
    while (count < this.#waiting.length && sizeBytes < BUNDLE_SIZE_BYTES)
      sizeBytes += this.#waiting[count++]!.length;
    const writer = this.#writer.u8(Kind.bundle).u32(count);
    for (const operation of this.#waiting.splice(0, count)) writer.bytes(operation);
    const message = writer.finishShared();
    // Nobody would check the signature: links say who sent a message.
    this.#host.signer.sign(this.#hold(this.#host.self, message).digest);
    this.#inFlight++;
    this.#toOthers(message);
  }

  #hold(origin: number, message: Uint8Array): Bundle {
    const reader = new Reader(message, 1);
    const operations: Uint8Array[] = [];
    for (let left = reader.u32(); left > 0; left--) operations.push(reader.bytes());
    const bundle = { origin, operations, message, digest: this.#host.hasher.hash(message) };
    this.#held[origin]!.push(bundle);
    return bundle;
  }

  #takeReply(number: number, cid: number): void {
    const fence = this.#fence;
    if (fence === undefined || number !== this.#fenceNumber) return;
    fence.cid = Math.max(fence.cid, cid);
    if (++fence.replies < this.#quorum) return;
    this.#fenced.push(fence);
    this.#fence = undefined;
  }

  #instance(cid: number): Instance {
    return this.#instances.getOrInsertComputed(cid, () => ({ writes: 0, accepts: 0, isLogging: false }));
  }

  #advance(): void {
    while (this.#isDecided(this.#executed + 1)) {
      const { proposal, bundles } = this.#instance(++this.#executed);
      this.#instances.delete(this.#executed);
      this.#inFlight -= proposal!.counts[this.#host.self]!;
      this.#host.execute(proposal!.timeMs, bundles!);
    }
    while (this.#fenced.length > 0 && this.#fenced[0]!.cid <= this.#executed)
      for (const done of this.#fenced.shift()!.waiters) done();
  }

  /** Takes the steps that are due. */
  #isDecided(cid: number): boolean {
    const { self, members } = this.#host;
    const instance = this.#instance(cid);
    if (self === LEADER) instance.proposal ??= this.#propose(cid);
    const { proposal } = instance;
    if (proposal === undefined) return false;
    if (instance.bundles === undefined) {
      if (proposal.counts.some((count, origin) => this.#held[origin]!.length < count)) return false;
      instance.bundles = proposal.counts.flatMap((count, origin) => this.#held[origin]!.splice(0, count));
      instance.digest = this.#host.hasher.hash(
        proposal.message,
        ...instance.bundles.map((one) => one.digest),
      );
      // The PROPOSE is the leader's WRITE, unless that has to be logged.
      if (!proposal.isFast) instance.writes++;
      if (!proposal.isFast && self !== LEADER) this.#vote(Kind.write, cid, instance);
    }
    if (!instance.isLogging && (proposal.isFast || instance.writes >= this.#quorum)) {
      instance.isLogging = true;
      this.#host.log([proposal.message, ...instance.bundles.map((one) => one.message)], () => {
        this.#voted = cid;
        this.#vote(proposal.isFast ? Kind.write : Kind.accept, cid, instance);
        this.#advance();
      });
    }
    return proposal.isFast
      ? instance.writes === members
      : instance.isLogging && instance.accepts >= this.#quorum;
  }

  #propose(cid: number): Proposal | undefined {
    let operations = 0;
    for (const bundles of this.#held) for (const one of bundles) operations += one.operations.length;
    if (operations === 0) return undefined;
    const [timeMs, isFast] = [Date.now(), operations <= FAST_OPERATIONS_MAX];
    const counts = this.#held.map(({ length }) => length);
    const writer = this.#writer.u8(Kind.propose).u53(cid).u53(timeMs).boolean(isFast);
    for (const count of counts) writer.u16(count);
    const message = writer.finishShared();
    this.#host.signer.sign(message);
    this.#toOthers(message);
    return { timeMs, isFast, counts, message };
  }

  #vote(kind: typeof Kind.write | typeof Kind.accept, cid: number, instance: Instance): void {
    const digest = instance.digest!;
    const signature = this.#host.signer.sign(digest);
    this.#toOthers(this.#writer.u8(kind).u53(cid).raw(digest).raw(signature).finishShared());
    if (kind === Kind.write) instance.writes++;
    else instance.accepts++;
  }

  #toOthers(message: Uint8Array): void {
    const { self, members } = this.#host;
    for (let to = 0; to < members; to++) if (to !== self) this.#host.send(to, message);
  }
}
