/** Says that the disk hangs, while it does: the metrics have the time of a write only once that is done. */
import type { Logger } from "./logger.ts";

const LOOK_MS = 1_000;
/** Looks are counted, and not time: a process that was paused has not waited for its disk. */
const LOOKS_MAX = 3;
/** From so many on the disk hangs. A sound one that is flooded may take three seconds for all that has waited. */
const HANGING_LOOKS = 5;
const SAY_AGAIN_MS = 30_000;

interface Medium {
  /** Stands for the oldest write that is not done; undefined where there is none. */
  readonly awaitedWrite: unknown;
  readonly isFull?: boolean;
}

interface Watched {
  readonly what: string;
  readonly medium: Medium;
  write?: unknown;
  looks: number;
  /** For so many further looks it counts as hanging: until the next write has had its time, or each slow one would end that. */
  hangingLooks: number;
  quietUntilMs: number;
}

export class DiskWatch {
  readonly #watched: readonly Watched[];
  readonly #logger: Pick<Logger, "warn">;
  #lookAtMs = 0;

  constructor(media: Readonly<Record<string, Medium>>, logger: Pick<Logger, "warn">) {
    this.#watched = Object.entries(media).map(([what, medium]) => ({
      what,
      medium,
      looks: 0,
      hangingLooks: 0,
      quietUntilMs: 0,
    }));
    this.#logger = logger;
  }

  /** What the disk hangs under, or did a few seconds ago; else undefined. */
  get hanging(): string | undefined {
    return this.#watched.find(({ hangingLooks }) => hangingLooks > 0)?.what;
  }

  tick(nowMs: number): void {
    if (nowMs < this.#lookAtMs) return;
    this.#lookAtMs = nowMs + LOOK_MS;
    for (const watched of this.#watched) {
      const { awaitedWrite, isFull } = watched.medium;
      watched.looks = awaitedWrite !== undefined && awaitedWrite === watched.write ? watched.looks + 1 : 0;
      watched.write = awaitedWrite;
      watched.hangingLooks =
        watched.looks >= HANGING_LOOKS ? HANGING_LOOKS + 1 : Math.max(0, watched.hangingLooks - 1);
      if ((watched.looks < LOOKS_MAX && !isFull) || nowMs < watched.quietUntilMs) continue;
      watched.quietUntilMs = nowMs + SAY_AGAIN_MS;
      this.#logger.warn("the disk does not keep up", { what: watched.what, waitedSeconds: watched.looks });
    }
  }
}
