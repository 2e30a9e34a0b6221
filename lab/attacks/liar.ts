/**
 * Makes a real master lie: loaded before the `kmmr` command (`node --import`), it stands between this process's replica
 * and the world. The schemes are the simulator's; here a liar hears what is sent to it, and no more. It begins on
 * SIGUSR2, asks on file descriptor 3 for what befalls others anyhow, and says there what it has done.
 */
import { writeSync } from "node:fs";
import { parseArgs } from "node:util";
import { DecodeError } from "../../src/base/codec.ts";
import { Prng } from "../../src/base/prng.ts";
import type { Membership } from "../../src/consensus/membership.ts";
import { decodeMessage, encodeMessage, type Message } from "../../src/consensus/messages.ts";
import { loadConfig } from "../../src/node/config.ts";
import { NodeHasher } from "../../src/node/crypto.ts";
import { type MemberFiles, readMemberFiles } from "../../src/node/member-files.ts";
import type { BallotView } from "../../src/replica/ballot-view.ts";
import type { MemberIndex, Now, ReplicaInput, ReplicaOutput } from "../../src/replica/contract.ts";
import { Replica } from "../../src/replica/replica.ts";
import { Forge } from "../../src/replica/testing/forge.ts";
import type { Connection } from "../../src/transport/connection.ts";
import { PeerLink } from "../../src/transport/peer-link.ts";
import { SCHEMES, type SchemeName } from "../simulator/schemes/catalogue.ts";
import { note, type Ring, type Scheme, type Standing } from "../simulator/schemes/scheme.ts";
import { Favours, Hearsay } from "./hearsay.ts";

/** Names the scheme to the process. */
export const SCHEME_VARIABLE = "KMMR_LAB_SCHEME";
/** Where requests to whoever runs the attack go. */
export const REQUESTS_FD = 3;
/** Messages among votes are no larger. */
const VOTE_SIZE_BYTES_MAX = 1 << 18;

type Step = (input: ReplicaInput, now: Now, out: ReplicaOutput[]) => void;

/** What a liar asks for: another master's restart, or that one direction of a link fails. */
export type Mishap =
  { readonly type: "restart"; readonly member: MemberIndex; readonly downMs: number } | CutRequest;

export interface CutRequest {
  readonly type: "cut";
  readonly from: MemberIndex;
  readonly to: MemberIndex;
  readonly durationMs: number;
}

/** It has given so many more of its proposals and votes to some members and not to others. */
export interface Uneven {
  readonly type: "uneven";
  readonly count: number;
}

function report(line: Mishap | Uneven): void {
  writeSync(REQUESTS_FD, `${JSON.stringify(line)}\n`);
}

/** The newest connection for large messages of each link. */
const bulkLanes = new Map<PeerLink, Connection>();

class Liar implements Ring {
  readonly membership: Membership;
  readonly hasher = new NodeHasher();
  readonly prng = new Prng(1);
  readonly forge: Forge;
  readonly liars: readonly MemberIndex[];
  readonly correct: readonly MemberIndex[];
  readonly standings = new Map<MemberIndex, Standing>();
  readonly #self: MemberIndex;
  readonly #beganMs = performance.now();
  readonly #scheme: Scheme;
  /** What it says of itself, until the present step carries it out. */
  readonly #said: ReplicaOutput[] = [];
  /** What the scheme does at the end of the present step: a timer would hold its word back until the next one. */
  readonly #soon: (() => void)[] = [];
  readonly #hearsay = new Hearsay();
  readonly #favours = new Favours();
  #late: { readonly atMs: number; readonly input: ReplicaInput }[] = [];

  constructor({ membership, self, signer }: MemberFiles, name: SchemeName) {
    this.membership = membership;
    this.#self = self;
    this.forge = new Forge(membership, this.hasher, (member) => {
      if (member !== self) throw new Error(`a scheme signs for member ${member}, whose key it does not have`);
      return signer;
    });
    this.liars = [self];
    this.correct = membership.members.map((_, member) => member).filter((member) => member !== self);
    for (const member of this.correct) this.standings.set(member, { regency: 1, cid: 1 });
    this.#scheme = SCHEMES[name].make(this);
  }

  get nowMs(): number {
    return performance.now() - this.#beganMs;
  }

  get wallMs(): number {
    return Date.now();
  }

  get regency(): number {
    return Math.max(...[...this.standings.values()].map(({ regency }) => regency));
  }

  get leader(): MemberIndex {
    return this.membership.leaderOf(this.regency);
  }

  tell(_: MemberIndex, to: MemberIndex, message: Message, afterMs = 0): void {
    if (afterMs > 0) {
      this.later(afterMs, () => this.tell(this.#self, to, message));
      return;
    }
    this.#said.push(this.#outputOf(to, message));
  }

  later(afterMs: number, run: () => void): void {
    if (afterMs === 0) this.#soon.push(run);
    else setTimeout(run, afterMs).unref();
  }

  closeLanes(): void {
    for (const [link, connection] of bulkLanes) {
      // No new connection is made or taken; the one for votes stays.
      Object.defineProperty(link, "bannedMs", { value: 60_000 });
      connection.close("refused");
    }
    bulkLanes.clear();
  }

  restart(member: MemberIndex, downMs: number): void {
    report({ type: "restart", member, downMs });
  }

  cut(from: MemberIndex, to: MemberIndex, durationMs: number): void {
    report({ type: "cut", from, to, durationMs });
  }

  look(member: MemberIndex): BallotView {
    return this.#hearsay.viewOf(member, this.standings.get(member)!);
  }

  step(honest: Step, input: ReplicaInput, now: Now, out: ReplicaOutput[]): void {
    const outputs: ReplicaOutput[] = [];
    if (input.type !== "message" || !this.#hear(input)) honest(input, now, outputs);
    if (input.type === "tick") {
      this.#scheme.act?.();
      const due = this.#late.filter(({ atMs }) => atMs <= this.nowMs);
      this.#late = this.#late.filter(({ atMs }) => atMs > this.nowMs);
      for (const late of due) honest(late.input, now, outputs);
      const count = this.#favours.takeUneven(this.correct.length, this.nowMs);
      if (count > 0) report({ type: "uneven", count });
    }
    for (const said of this.#said.splice(0)) out.push(said);
    for (const output of outputs) this.#pass(output, out);
    for (const run of this.#soon.splice(0)) {
      run();
      out.push(...this.#said.splice(0));
    }
  }

  /** Whether the replica is to hear of it later. */
  #hear(input: Extract<ReplicaInput, { type: "message" }>): boolean {
    const message = read(input.bytes);
    if (message === undefined) return false;
    note(this.standings.get(input.from)!, message);
    this.#hearsay.hear(input.from, message);
    this.#scheme.overhear?.(input.from, this.#self, message);
    const lateMs = this.#scheme.hearLater?.(this.#self, input.from, message) ?? 0;
    // The bytes of a message are only lent.
    if (lateMs > 0)
      this.#late.push({ atMs: this.nowMs + lateMs, input: { ...input, bytes: new Uint8Array(input.bytes) } });
    return lateMs > 0;
  }

  #pass(output: ReplicaOutput, out: ReplicaOutput[]): void {
    const message = output.type === "send" ? read(output.bytes) : undefined;
    if (output.type !== "send" || message === undefined) {
      out.push(output);
      return;
    }
    const { to, lane } = output;
    const bent = this.#scheme.bend?.(this.#self, { to, lane, message });
    if (bent === undefined) {
      this.#favours.note(to, message, this.nowMs);
      out.push(output);
    } else for (const sending of bent) out.push(this.#outputOf(sending.to, sending.message));
  }

  #outputOf(to: MemberIndex, message: Message): ReplicaOutput {
    this.#favours.note(to, message, this.nowMs);
    const bytes = encodeMessage(message);
    return { type: "send", to, lane: bytes.length > VOTE_SIZE_BYTES_MAX ? "bulk" : "vote", bytes };
  }
}

function read(bytes: Uint8Array): Message | undefined {
  try {
    return decodeMessage(bytes);
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

/** Of the master that this process is about to be. */
export function ownFiles(): MemberFiles {
  const { values } = parseArgs({
    args: process.argv.slice(2),
    options: { config: { type: "string" } },
    strict: false,
  });
  return readMemberFiles(loadConfig(String(values.config)), new NodeHasher());
}

const name = process.env[SCHEME_VARIABLE];
if (name !== undefined) {
  const files = ownFiles();
  let liar: Liar | undefined;
  process.on("SIGUSR2", () => {
    liar ??= new Liar(files, name as SchemeName);
  });
  const { connect } = PeerLink.prototype;
  PeerLink.prototype.connect = function (lane, connection) {
    if (lane === "bulk") bulkLanes.set(this, connection);
    connect.call(this, lane, connection);
  };
  const honest = Replica.prototype.step;
  Replica.prototype.step = function (input, now, out) {
    const own: Step = (...given) => honest.apply(this, given);
    if (liar === undefined) own(input, now, out);
    else liar.step(own, input, now, out);
  };
}
