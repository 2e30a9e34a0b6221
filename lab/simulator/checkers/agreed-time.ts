/**
 * Checks agreed time against true time, which no member knows. Time that runs ahead ends leases and holds too soon, and
 * never comes back. Time that is held back only makes them wait, and late heartbeats do that, too: liveness.ts judges it.
 */
import { JUMP_MIN_MS } from "../../../src/consensus/agreed-clock.ts";
import { decodeMessage } from "../../../src/consensus/messages.ts";
import type { MemberIndex } from "../../../src/replica/contract.ts";
import { EPOCH_MS } from "../clock.ts";
import type { Report } from "../history.ts";
import { kindOf, ofView } from "../message-kinds.ts";
import type { SimulationOptions } from "../options.ts";

type World = Pick<SimulationOptions, "faulty" | "clock" | "consensus">;

/** A step of a wall clock that is too small to be told from a late reading counts twice; and steady clocks drift. */
export const SLACK_MS: number = JUMP_MIN_MS + 20;

/** `nowMs` is true time since the start of the run. */
export class AgreedTimeChecker {
  readonly #world: World;
  readonly #excused: ReadonlySet<MemberIndex>;
  readonly #report: Report;

  constructor(world: World, report: Report) {
    this.#world = world;
    const excused = world.faulty.filter(({ kind }) => kind === "byzantine" || kind === "clock");
    this.#excused = new Set(excused.map(({ member }) => member));
    this.#report = report;
  }

  /** Anybody sends this. Nobody can lead the clock of a correct member beyond the foremost good one. */
  sent(member: MemberIndex, bytes: Uint8Array, nowMs: number): void {
    if (this.#excused.has(member) || kindOf(bytes) !== "heartbeat") return;
    const inner = ofView(bytes)!.bytes;
    const message = decodeMessage(inner);
    if (message.type === "heartbeat") this.#check(`the clock of member ${member}`, message.timeMs, nowMs, 0);
  }

  /** A correct member has decided a value; its time is undefined where no PROPOSE has shown it. */
  decided(cid: number, timestampMs: number | undefined, nowMs: number): void {
    if (timestampMs === undefined) return;
    this.#check(`the time of instance ${cid}`, timestampMs, nowMs, this.#world.consensus.clockBoundMs);
  }

  #check(what: string, timeMs: number, nowMs: number, allowedMs: number): void {
    const aheadMs = Math.round(timeMs - EPOCH_MS - nowMs);
    const limitMs = Math.ceil(this.#world.clock.skewMaxMs + allowedMs + SLACK_MS);
    if (aheadMs <= limitMs) return;
    this.#report({ checker: "time", message: `${what} is ${aheadMs} ms ahead, more than ${limitMs}` });
  }
}
