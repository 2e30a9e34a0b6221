/** The work nodes of an experiment, and the consensus times that they saw. */
import type { ChildProcess } from "node:child_process";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { REPORT_INTERVAL_MS, sharedNowMs, type WorkReport } from "./work-node.ts";

/** Times that are kept, at least: more than the longest window brings. */
const KEPT_MIN = 200_000;
/** A request of which nothing was heard for less than this may have been answered since the last report. */
const UNHEARD_MS = 300;

/** Consensus times: from the moment a request is sent until enough masters have answered it. */
export interface ConsensusTimes {
  readonly answered: number;
  readonly meanMs: number;
  readonly medianMs: number;
  readonly longestMs: number;
  /** Whether a request had waited for UNHEARD_MS at the end: the times are then longer than said. */
  readonly isAtLeast: boolean;
}

export class WorkNodes {
  readonly #children: readonly ChildProcess[];
  readonly #answered: (readonly [sentAtMs: number, tookMs: number])[] = [];
  readonly #waitingSinceMs: number[] = [];
  readonly #heardAtMs: WorkReport["heardAtMs"][] = [];
  #count = 0;

  /** @param children on the standard output of each every line that begins with a brace is a WorkReport */
  constructor(children: readonly ChildProcess[]) {
    this.#children = children;
    for (const [index, child] of children.entries()) {
      createInterface({ input: child.stdout! }).on("line", (line) => {
        // One that is killed may leave half a line.
        if (!line.startsWith("{") || !line.endsWith("}")) return;
        const { answered, waitingSinceMs, heardAtMs } = JSON.parse(line) as WorkReport;
        for (const entry of answered) this.#answered.push(entry);
        if (this.#answered.length > 2 * KEPT_MIN) this.#answered.splice(0, KEPT_MIN);
        this.#count += answered.length;
        this.#heardAtMs[index] = heardAtMs;
        this.#waitingSinceMs[index] = waitingSinceMs;
      });
    }
  }

  /** How many requests each has had answered, one after the other, on average. */
  get rounds(): number {
    return Math.floor(this.#count / this.#children.length);
  }

  /** Resolves when so many more requests were answered, or after that time. */
  async untilAnswered(count: number, maxMs: number): Promise<void> {
    const [enough, deadlineMs] = [this.#count + count, sharedNowMs() + maxMs];
    while (this.#count < enough && sharedNowMs() < deadlineMs) await sleep(REPORT_INTERVAL_MS);
  }

  /** Whether each of them has heard from all masters at these places after that time, as far as they tell. */
  heardSince(atMs: number, places: readonly number[]): boolean {
    return this.#heardAtMs.every((heard) => places.every((place) => (heard?.[place] ?? atMs) >= atMs));
  }

  /** Whether each of them had an answer after that time. */
  answeredSince(atMs: number): boolean {
    return this.#children.every((_, index) => (this.#waitingSinceMs[index] ?? 0) > atMs);
  }

  /** Times of the requests that were answered since then, or wait now. */
  timesSince(fromMs: number): ConsensusTimes {
    const nowMs = sharedNowMs();
    const took = this.#answered.filter(([sentAtMs, ms]) => sentAtMs + ms >= fromMs).map(([, ms]) => ms);
    const waiting = this.#waitingSinceMs
      .map((sinceMs) => nowMs - sinceMs)
      .filter((ms) => took.length === 0 || ms > UNHEARD_MS);
    const all = [...took, ...waiting].sort((a, b) => a - b);
    return {
      answered: took.length,
      meanMs: all.reduce((sum, ms) => sum + ms, 0) / all.length,
      medianMs: all[all.length >> 1] ?? 0,
      longestMs: all.at(-1) ?? 0,
      isAtLeast: waiting.length > 0,
    };
  }

  /** Holds them where they are, or lets them go on. */
  pause(isPaused: boolean): void {
    for (const child of this.#children) child.kill(isPaused ? "SIGSTOP" : "SIGCONT");
  }

  stop(): void {
    for (const child of this.#children) child.kill("SIGKILL");
  }
}
