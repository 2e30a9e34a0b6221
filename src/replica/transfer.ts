/** One transfer of a state, as far as it is (state-sync.ts). */
import type { CheckpointCertificate, DecisionCertificate } from "../consensus/messages.ts";
import {
  type StateInstaller,
  type TransferError,
  type TransferRequest,
  WrongChunkError,
} from "../store/state-transfer.ts";
import { isSame, type Offer } from "./checkpoint-offers.ts";

/** An unanswered request goes to another member after this long. */
export const ANSWER_TIMEOUT_MS = 500;
/** Where no member has the checkpoint all are asked again after this long. */
const TRY_AGAIN_MS = 50;
/** Checkpoints that single members offer are fetched in turns, for such a member alone sets the pace. */
const FIRST_TURN_MS = 1000;

interface Asked {
  readonly member: number;
  readonly atMs: number;
}

export interface Transfer {
  /** Who showed the checkpoint. */
  readonly from: number;
  readonly certificate: CheckpointCertificate;
  readonly decision: DecisionCertificate;
  /**
   * The newest checkpoint that more than f members have offered, during this transfer or those whose place it took; 0 for none.
   * Only a newer such one takes its place before its turn has ended.
   */
  sharedCid: number;
  readonly installer: StateInstaller;
  /** Requests under way, by their bytes in hexadecimal. */
  readonly asked: Map<string, Asked>;
  /** Members that said that they do not have this checkpoint (any more), lied about it, or were too slow. */
  readonly useless: Set<number>;
  /** By member, the longest wait for one of its answers; halved each time that another checkpoint takes this one's place. */
  readonly waitedMs: Map<number, number>;
  /** Who sent the parts of a chunk that are here; -1 for several members, none of which is to blame then. */
  readonly suppliers: Map<number, number>;
  /** By chunk, who sent its first part, each time that it was begun. */
  readonly beginners: Map<number, readonly number[]>;
  /** When it gives way to what another member offers, unless more than f members offer it then. */
  readonly turn: { readonly endsAtMs: number; readonly lengthMs: number };
  readonly begunAtMs: number;
  progressAtMs: number;
  /** When members that were of no use were last given another chance. */
  triedAtMs: number;
  /** There is nothing to ask for before more of the local state has been compared. */
  isComparing: boolean;
  /** The rest of putting the state in place, once all of it is here; none of it can be given up. */
  installing: Generator<boolean, Uint8Array> | undefined;
}

/** Notes for how long a request was under way, whatever came of it. */
export function noteWait({ waitedMs }: Transfer, { member, atMs }: Asked, nowMs: number): void {
  waitedMs.set(member, Math.max(waitedMs.get(member) ?? 0, nowMs - atMs));
}

/** The waits with which the transfer begins that takes this one's place. */
export function waitsAfter(transfer: Transfer | undefined, nowMs: number): Map<number, number> {
  if (transfer === undefined) return new Map();
  for (const asked of transfer.asked.values()) noteWait(transfer, asked, nowMs);
  return new Map([...transfer.waitedMs].map(([member, ms]) => [member, ms / 2]));
}

/**
 * The f members that were waited for longest: one that is silent, or answers just in time, could else keep each transfer from
 * its end until the next checkpoint. No more than f, or a liar might be the only one left to ask.
 */
export function slowest(waitedMs: ReadonlyMap<number, number>, f: number): number[] {
  return [...waitedMs.keys()].sort((a, b) => waitedMs.get(b)! - waitedMs.get(a)!).slice(0, f);
}

/**
 * The first of these members that owes the fewest answers; one that was of no use only when nobody else is left. Who has begun
 * a chunk more often comes last for it: a liar could else spoil it with each further chance, and leave the end to another.
 */
export function leastAsked(transfer: Transfer, members: readonly number[], request: TransferRequest): number {
  const { asked, useless } = transfer;
  const beginners = request.type === "chunkPart" ? (transfer.beginners.get(request.chunk) ?? []) : [];
  const begun = (member: number) => beginners.filter((each) => each === member).length;
  const owed = (member: number) => [...asked.values()].filter((each) => each.member === member).length;
  const useful = members.filter((member) => !useless.has(member));
  return useful.sort((a, b) => begun(a) - begun(b) || owed(a) - owed(b))[0] ?? members[0]!;
}

/** Gives those that were of no use another chance where that is due; false while there is nobody to ask. */
export function hasWhomToAsk(transfer: Transfer, { n, f }: { n: number; f: number }, nowMs: number): boolean {
  const left = n - 1 - transfer.useless.size;
  if (left > f) return true;
  // One correct member alone may have it. A silent liar that is asked again at once would hold each transfer up until the next checkpoint.
  if (left > 0 && nowMs - transfer.begunAtMs < ANSWER_TIMEOUT_MS) return true;
  // With none left another checkpoint is shown soon. Up to f may all be liars: correct members, too, drop requests when they get too many.
  if (nowMs - transfer.triedAtMs < (left > 0 ? ANSWER_TIMEOUT_MS : TRY_AGAIN_MS)) return left > 0;
  transfer.triedAtMs = nowMs;
  transfer.useless.clear();
  return true;
}

/** Each is twice as long as the one before, so that one is long enough for any state. */
export function nextTurn(before: Transfer | undefined, nowMs: number): Transfer["turn"] {
  const lengthMs = before === undefined ? FIRST_TURN_MS : 2 * before.turn.lengthMs;
  return { endsAtMs: nowMs + lengthMs, lengthMs };
}

/** Other checkpoints than that of this transfer, the next member's first; none before its turn has ended. */
export function inTurnAfter(current: Transfer, offers: readonly Offer[], nowMs: number): Offer[] {
  if (nowMs < current.turn.endsAtMs) return [];
  const others = offers.filter(({ certificate }) => !isSame(certificate, current.certificate));
  const isLater = ({ from }: Offer) => Number(from > current.from);
  return others.sort((a, b) => isLater(b) - isLater(a) || a.from - b.from);
}

/** Notes who sent a part of a chunk. */
export function noteSupplier(transfer: Transfer, request: TransferRequest, from: number): void {
  if (request.type !== "chunkPart") return;
  const { beginners } = transfer;
  if (request.offsetBytes === 0)
    beginners.set(request.chunk, [...(beginners.get(request.chunk) ?? []), from]);
  const before = request.offsetBytes === 0 ? from : transfer.suppliers.get(request.chunk);
  transfer.suppliers.set(request.chunk, before === from ? from : -1);
}

/** Whether this error is the fault of whoever has just answered: a wrong part in front of a right one is found out with the last one only. */
export function isToBlame(transfer: Transfer, request: TransferRequest, error: TransferError): boolean {
  const isMixed = request.type === "chunkPart" && transfer.suppliers.get(request.chunk) === -1;
  return !(isMixed && error instanceof WrongChunkError);
}
