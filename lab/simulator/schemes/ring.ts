/** The liars' side of a simulated cluster: what they overhear, and how they speak first. */
import { DecodeError } from "../../../src/base/codec.ts";
import type { Hasher, Signer } from "../../../src/base/crypto.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { Membership } from "../../../src/consensus/membership.ts";
import { decodeMessage, encodeMessage, type Message } from "../../../src/consensus/messages.ts";
import type { BallotView } from "../../../src/replica/ballot-view.ts";
import type { MemberIndex } from "../../../src/replica/contract.ts";
import { Forge } from "../../../src/replica/testing/forge.ts";
import type { Sending } from "../byzantine/behaviour.ts";
import { EPOCH_MS } from "../clock.ts";
import type { Host } from "../host.ts";
import type { Network } from "../network.ts";
import type { Scheduler } from "../scheduler.ts";
import { LATE_MS_MAX, note, type Ring, type Scheme, type SchemeMaker, type Standing } from "./scheme.ts";

/** How often a scheme may act of itself. */
const ACT_INTERVAL_MS = 5;

export interface RingParts {
  readonly membership: Membership;
  readonly hasher: Hasher;
  readonly prng: Prng;
  readonly signers: ReadonlyMap<MemberIndex, Signer>;
  readonly scheduler: Scheduler;
  readonly network: Network;
  readonly hosts: readonly Host[];
  /** Called each time that the scheme does something. */
  readonly acted: () => void;
}

export class SimulatedRing implements Ring {
  readonly membership: Membership;
  readonly hasher: Hasher;
  readonly prng: Prng;
  readonly forge: Forge;
  readonly liars: readonly MemberIndex[];
  readonly correct: readonly MemberIndex[];
  readonly standings = new Map<MemberIndex, Standing>();
  /** Told of each link that the scheme has fail. */
  onCut = (): void => {};
  readonly #parts: RingParts;
  readonly #make: SchemeMaker;
  #scheme: Scheme | undefined;
  #beganMs = 0;
  /** A broadcast is sent to each member in turn: it is read once. */
  #lastBytes: Uint8Array | undefined;
  #lastMessage: Message | undefined;

  constructor(parts: RingParts, make: SchemeMaker) {
    const { membership, hasher, prng, signers } = parts;
    this.#parts = parts;
    this.#make = make;
    this.membership = membership;
    this.hasher = hasher;
    this.prng = prng;
    this.forge = new Forge(membership, hasher, (member) => {
      const signer = signers.get(member);
      if (signer === undefined) throw new Error(`a scheme signs for member ${member}, which is correct`);
      return signer;
    });
    const members = membership.members.map((_, member) => member);
    this.liars = members.filter((member) => signers.has(member));
    this.correct = members.filter((member) => !signers.has(member));
    for (const member of this.correct) this.standings.set(member, { regency: 1, cid: 1 });
    parts.network.onSend = (from, to, bytes) => this.#overhear(from, to, bytes);
  }

  /** From now on the liars lie. */
  begin(): void {
    this.#beganMs = this.#parts.scheduler.nowMs;
    for (const liar of this.liars) this.#parts.network.swift.add(liar);
    this.#scheme = this.#make(this);
    const { carryLater } = this.#scheme;
    if (carryLater !== undefined) {
      this.#parts.network.lateness = (from, to, bytes) =>
        this.standings.has(from) ? Math.min(LATE_MS_MAX, carryLater(from, to, this.#read(bytes))) : 0;
    }
    const act = () => {
      this.#scheme?.act?.();
      this.#parts.scheduler.after(ACT_INTERVAL_MS, act);
    };
    act();
  }

  get nowMs(): number {
    return this.#parts.scheduler.nowMs - this.#beganMs;
  }

  get wallMs(): number {
    return Math.floor(EPOCH_MS + this.#parts.scheduler.nowMs);
  }

  get regency(): number {
    return Math.max(...[...this.standings.values()].map(({ regency }) => regency));
  }

  get leader(): MemberIndex {
    return this.membership.leaderOf(this.regency);
  }

  look(member: MemberIndex): BallotView | undefined {
    return this.#parts.hosts[member]!.ballotView();
  }

  tell(from: MemberIndex, to: MemberIndex, message: Message, afterMs = 0): void {
    const { scheduler, network, acted } = this.#parts;
    const bytes = encodeMessage(message);
    const lane = bytes.length > 1 << 18 ? "bulk" : "vote";
    acted();
    if (afterMs <= 0) network.send(from, to, lane, bytes);
    else scheduler.after(afterMs, () => network.send(from, to, lane, bytes));
  }

  later(afterMs: number, run: () => void): void {
    this.#parts.scheduler.after(afterMs, run);
  }

  closeLanes(): void {
    for (const liar of this.liars)
      for (const member of this.correct) this.#parts.network.closeLane(member, liar);
  }

  restart(member: MemberIndex, downMs: number): void {
    const host = this.#parts.hosts[member]!;
    host.crash();
    this.#parts.scheduler.after(downMs, () => host.start());
  }

  cut(from: MemberIndex, to: MemberIndex, durationMs: number): void {
    const { network, scheduler } = this.#parts;
    const filter = (sender: MemberIndex, receiver: MemberIndex) => sender === from && receiver === to;
    network.filters.add(filter);
    this.onCut();
    scheduler.after(durationMs, () => network.filters.delete(filter));
  }

  /** What a liar's replica would send, on its way out. */
  bend(from: MemberIndex, sending: Sending): readonly Sending[] | undefined {
    const bent = this.#scheme?.bend?.(from, sending);
    if (bent !== undefined) this.#parts.acted();
    return bent;
  }

  /** How much later a liar's own replica hears of what has come. */
  hearLater(to: MemberIndex, from: MemberIndex, bytes: Uint8Array): number {
    const { hearLater } = this.#scheme ?? {};
    if (hearLater === undefined) return 0;
    let message: Message;
    try {
      message = decodeMessage(bytes);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      // Another liar has spoilt it.
      return 0;
    }
    return hearLater(to, from, message);
  }

  #overhear(from: MemberIndex, to: MemberIndex, bytes: Uint8Array): void {
    const standing = this.standings.get(from);
    if (standing === undefined) return;
    const message = this.#read(bytes);
    note(standing, message);
    this.#scheme?.overhear?.(from, to, message);
  }

  #read(bytes: Uint8Array): Message {
    if (bytes !== this.#lastBytes || this.#lastMessage === undefined) {
      this.#lastBytes = bytes;
      this.#lastMessage = decodeMessage(bytes);
    }
    return this.#lastMessage;
  }
}
