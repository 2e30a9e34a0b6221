/**
 * Turns to lead that are passed over (docs/protocol.md, "Turns that are passed over"). Whose turn it is depends on the regency
 * alone, and a regency ends by a quorum of STOPs alone: all that is said here is when this member gives its own.
 */
import type { Core } from "./core.ts";
import { isDragging } from "./leader-watch.ts";
import { WAITS } from "./needed-change.ts";

/** A leader that fell is barred for so long, and twice as long each time that it falls again. */
const BARRED_MIN_MS = 60_000;
/** As long after its end a bar is forgotten. */
const BARRED_MAX_MS = 16 * BARRED_MIN_MS;
/** A member's wish to pass over others counts once in this time: two liars could else hand the lead to and fro. */
const MOVE_INTERVAL_MS = 60_000;
/** It counts for so long: members in between may be down, and are waited for one after the other. */
export const MOVE_MS = 5_000;
/** The leader waits so long at most for all to have executed its wish. */
const MOVE_KNOWN_MS = 500;

/** No new failure of that leader. */
export const BARRED = "this leader failed a short while ago";
/** Why a correct leader gives up its turn. */
export const HANDING_OVER = {
  asked: "this leader was asked to hand over",
  passedOver: "the leader before has named another one",
  forgetful: "this leader may have made a SYNC already, and hands over",
  deceived: "this leader proposed a bundle without its origin's signature and hands over",
} as const;

interface Bar {
  readonly durationMs: number;
  readonly untilMs: number;
}

/** The leader of regency `from` wants that of regency `to` to follow it; ordered in instance `cid`. */
interface Move {
  readonly from: number;
  readonly to: number;
  readonly cid: number;
  readonly atMs: number;
}

/** What this member remembers for it; in memory only. */
export class Turns {
  /** By member. */
  readonly bars = new Map<number, Bar>();
  /** The last regency whose leader this member itself has found failing, and when it did so last. */
  failing = { regency: 0, atMs: 0 };
  /** The last ended regency in which something was decided. */
  workedIn = 0;
  move: Move | undefined;
}

/** Whom this member does not want as leader now: f at most, for where more have failed it is not their doing. */
export function barred({ turns, monotonicMs, membership }: Core): number[] {
  return [...turns.bars]
    .filter(([, { untilMs }]) => untilMs > monotonicMs)
    .sort(([, a], [, b]) => b.untilMs - a.untilMs)
    .slice(0, membership.f)
    .map(([member]) => member);
}

/** The regency is about to give way to regency `next`. */
export function endTurn(core: Core, next: number): void {
  const { turns, leader, regency, monotonicMs: now } = core;
  // Turns that a leader has had passed over are none that failed: it could else lift all bars by naming a far successor.
  if (core.installed.hasDecided || isMoving(core)) turns.workedIn = regency;
  const { failing } = turns;
  // What others say bars nobody, nor does a disturbance that was over.
  const wasAccused = failing.regency === regency && now - failing.atMs < core.options.leaderTimeoutMs;
  // A leader may hand over as soon as the first one complains.
  const hasFailed = wasAccused || isDragging(core);
  // One that crashed has done no wrong; and who has missed regencies was cut off itself.
  if (!hasFailed || !core.peers[leader]!.linked || next !== regency + 1) return;
  const before = turns.bars.get(leader);
  const isAgain = before !== undefined && now - before.untilMs < BARRED_MAX_MS;
  const durationMs = isAgain ? Math.min(2 * before.durationMs, BARRED_MAX_MS) : BARRED_MIN_MS;
  turns.bars.set(leader, { durationMs, untilMs: now + durationMs });
}

/** A regency has begun: only now is a turn passed over, never once its leader is at work. */
export function beginTurn(core: Core): void {
  if (core.isLeader && isMoving(core)) core.accuse(HANDING_OVER.passedOver);
  // Members may have barred different ones, and liars join each of them: all turns would be passed over.
  const mayPass = core.regency - core.turns.workedIn <= core.membership.f;
  if (mayPass && barred(core).includes(core.leader)) core.accuse(BARRED);
}

/** Whether this regency is one of those that are to end because a leader has named its successor. */
export function isMoving({ turns: { move }, regency, monotonicMs }: Core): boolean {
  return move !== undefined && regency < move.to && monotonicMs - move.atMs < MOVE_MS;
}

/** Instance `cid` has the wish of `origin` that `target` lead after it. Returns whether this member goes by it. */
export function takeMove(
  core: Core,
  origin: number,
  cid: number,
  { regency, target }: { readonly regency: number; readonly target: number },
): boolean {
  const { n } = core.membership;
  if (target >= WAITS) core.neededChange.take(core, origin, { regency, target });
  // A leader gives away its own lead, and never that of another one.
  if (origin !== core.leader || regency !== core.regency) return false;
  if (target >= n || target === origin) return false;
  const steps = (target - origin + n) % n;
  if (steps > 1 && !core.mayAnswer("move", origin, MOVE_INTERVAL_MS)) return false;
  core.turns.move = { from: regency, to: regency + steps, cid, atMs: core.monotonicMs };
  return true;
}

/** On ticks: a leader that has named its successor hands over once the others know, for later they would not go by it. */
export function moveOn(core: Core): void {
  const { move } = core.turns;
  if (move?.from !== core.regency || !core.isLeader || !isMoving(core)) return;
  const isKnown = core.peers.every(
    ({ linked, execution }) => !linked || (execution?.executedCid ?? 0) >= move.cid,
  );
  if (isKnown || core.monotonicMs - move.atMs >= MOVE_KNOWN_MS) core.accuse(HANDING_OVER.asked);
}
