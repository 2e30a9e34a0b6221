/** What happens inside the replica, as lines of the log. */
import { toHex } from "../base/bytes.ts";
import { exhibitInHex, proofInHex, type SignedStatement } from "../consensus/fault.ts";
import type { TraceEvent } from "../replica/contract.ts";
import type { Difference } from "../store/differences.ts";
import type { Logger } from "./logger.ts";

/** Traces that operators want to see, and how loud. */
export const LEVELS: Readonly<Record<TraceEvent["kind"], "debug" | "info" | "warn" | "error">> = {
  decided: "debug",
  executed: "debug",
  regency: "info",
  stop: "info",
  checkpoint: "debug",
  transfer: "info",
  diverged: "error",
  miswritten: "error",
  damaged: "error",
  mended: "warn",
  inspected: "debug",
  heard: "debug",
  proofLogged: "debug",
  complaint: "debug",
  refused: "error",
  forgotten: "error",
  settings: "info",
  view: "info",
  announced: "info",
  misbehaviour: "warn",
  convicted: "error",
  dissented: "warn",
};

/** Where the name of a trace would tell an operator nothing. */
export const WORDS: Readonly<Partial<Record<TraceEvent["kind"], string>>> = {
  stop: "wants another leader",
  regency: "follows a leader",
  transfer: "takes the state from the others",
  settings: "settings or rules have changed",
  announced: "a change of members is signed",
  view: "members or operators have changed",
};

/** Lines of one kind in one second beyond which they are left out: a peer must not fill our disk, nor drown other kinds. */
const LINES_PER_SECOND = 20;

/** Links are counted so often, and a quorum is missed once it was not there twice in a row: masters start one after the other. */
const COUNT_LINKS_MS = 3_000;

/** No value, and no hash of one: that of a short secret is as good as the secret. */
function shownDifference({ key, revision, found, right }: Difference) {
  return { key, revision, foundBytes: found?.sizeBytes, rightBytes: right?.sizeBytes };
}

export class TraceLog {
  readonly #logger: Logger;
  readonly #isDebug: boolean;
  readonly #nameOf: (member: number) => string;
  #second = 0;
  readonly #linesInSecond = new Map<TraceEvent["kind"], number>();
  #serves = false;
  #hasServed = false;
  #countAtMs = 0;
  #countsWithoutQuorum = 0;

  constructor(logger: Logger, isDebug: boolean, nameOf: (member: number) => string) {
    this.#logger = logger.component("replica");
    this.#isDebug = isDebug;
    this.#nameOf = nameOf;
  }

  /** Told at each tick whether the replica serves; says when that changes. */
  serving(serves: boolean, revision: number): void {
    if (serves === this.#serves) return;
    if (!this.#hasServed) this.#logger.info("ready to serve", { revision });
    else if (serves) this.#logger.info("caught up", { revision });
    else this.#logger.info("serves nobody for now", { revision });
    this.#serves = serves;
    this.#hasServed = true;
  }

  /** Told at each tick; says when this master has links to too few, and when to enough again. `count` includes itself, if it votes. */
  links(nowMs: number, count: () => number, needed: number): void {
    if (nowMs < this.#countAtMs) return;
    this.#countAtMs = nowMs + COUNT_LINKS_MS;
    const counted = { linked: count(), needed };
    if (counted.linked < needed) {
      if (++this.#countsWithoutQuorum === 2)
        this.#logger.warn("reaches too few masters for a quorum", counted);
      return;
    }
    if (this.#countsWithoutQuorum >= 2) this.#logger.info("reaches a quorum again", counted);
    this.#countsWithoutQuorum = 0;
  }

  write(event: TraceEvent): void {
    const level = LEVELS[event.kind];
    if (level === "debug" && !this.#isDebug) return;
    const second = Math.floor(performance.now() / 1000);
    if (second !== this.#second) {
      this.#second = second;
      this.#linesInSecond.clear();
    }
    const lines = this.#linesInSecond.get(event.kind) ?? 0;
    if (level !== "debug" && lines >= LINES_PER_SECOND) return;
    this.#linesInSecond.set(event.kind, lines + 1);
    const { kind, ...details } = event;
    const fields: Record<string, unknown> = {};
    for (const [name, value] of Object.entries(details)) {
      const isMember = name === "member" || name === "leader";
      if (name === "exhibit") fields[name] = exhibitInHex(value as Uint8Array);
      else if (value instanceof Uint8Array) fields[name] = toHex(value.subarray(0, 8));
      else if (name === "differences") fields[name] = (value as readonly Difference[]).map(shownDifference);
      else if (name === "proof") fields[name] = (value as readonly SignedStatement[]).map(proofInHex);
      else fields[name] = isMember ? this.#nameOf(Number(value)) : value;
    }
    this.#logger[level](WORDS[kind] ?? kind, fields);
  }
}
