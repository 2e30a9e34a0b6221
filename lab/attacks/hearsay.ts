/** What a real liar can tell from the messages that pass it: where the others stand, and whether it has treated them alike. */
import { toByteString } from "../../src/base/bytes.ts";
import type { Message } from "../../src/consensus/messages.ts";
import type { BallotView } from "../../src/replica/ballot-view.ts";
import type { MemberIndex } from "../../src/replica/contract.ts";
import type { Standing } from "../simulator/schemes/scheme.ts";

/** Longer than a scheme holds back what all get in the end. */
const SPREADING_MS = 1_000;

type Vote = Extract<Message, { type: "write" | "accept" }>;

/** In the place of a look into the memory of correct members: they send their votes to all, so each has what the liar has. */
export class Hearsay {
  /** The last ones, by member. */
  readonly #votes = { write: [] as Vote[], accept: [] as Vote[] };
  readonly #stops = new Map<MemberIndex, number>();

  hear(from: MemberIndex, message: Message): void {
    if (message.type === "stop") this.#stops.set(from, message.regency);
    if (message.type !== "write" && message.type !== "accept") return;
    // The bytes of a message are only lent.
    this.#votes[message.type][from] = { ...message, digest: new Uint8Array(message.digest) };
  }

  viewOf(member: MemberIndex, { cid, regency }: Standing): BallotView {
    const digestsOf = (votes: readonly Vote[]) =>
      votes.map((vote) =>
        vote.cid === cid && vote.regency === regency ? toByteString(vote.digest) : undefined,
      );
    const writes = digestsOf(this.#votes.write);
    // Who votes for a value has it, with its bodies.
    const proposal = writes[member];
    return {
      cid,
      regency,
      wantsStop: (this.#stops.get(member) ?? 0) > regency,
      proposal,
      complete: proposal === undefined ? [] : [proposal],
      writes,
      accepts: digestsOf(this.#votes.accept),
    };
  }
}

/** Who was given each PROPOSE and vote of the liar. An honest master gives them to all. */
export class Favours {
  /** By signature, oldest first. */
  readonly #given = new Map<string, { readonly atMs: number; readonly to: Set<MemberIndex> }>();

  note(to: MemberIndex, message: Message, nowMs: number): void {
    if (message.type !== "propose" && message.type !== "write" && message.type !== "accept") return;
    const key = `${message.type} ${toByteString(message.signature)}`;
    const given = this.#given.get(key) ?? { atMs: nowMs, to: new Set() };
    this.#given.set(key, given);
    given.to.add(to);
  }

  /** How many more have turned out to have gone to fewer than so many members. */
  takeUneven(members: number, nowMs: number): number {
    let count = 0;
    for (const [key, { atMs, to }] of this.#given) {
      if (nowMs - atMs < SPREADING_MS) break;
      this.#given.delete(key);
      if (to.size < members) count += 1;
    }
    return count;
  }
}
