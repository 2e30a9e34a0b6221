/**
 * glibc keeps the memory that a burst of requests has left free, unless it lies at the end of its heap. It is given back when the
 * master has little to do: under load it would be asked for again at once, and each page cost a fault.
 */
import { mallocTrim } from "../storage/c-library.ts";
import { timed } from "./host-loop.ts";

const WINDOW_MS = 1_000;
/** A window in which the process had less than this of a processor is a calm one. */
const CALM_SHARE = 0.15;
/** V8 frees buffers when it next collects its heap, and a try that finds nothing takes time, too: so the pauses double from a window to this. */
const PAUSE_MAX_MS = 512_000;
/** And they are so many times what it took: that grows with what is free, in how many pieces. */
const PAUSE_TIMES = 200;

/** What is asked of the system; tests have their own. */
export interface FreeMemorySystem {
  /** Processor time of the process so far. */
  cpuMs(): number;
  /** Gives the milliseconds that it took. */
  giveBack(): number;
}

const SYSTEM: FreeMemorySystem = {
  cpuMs: () => {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1000;
  },
  giveBack: () => timed(() => mallocTrim?.(0n)),
};

/** All times are of the steady clock. */
export class FreeMemory {
  readonly #system: FreeMemorySystem;
  #window = { beganMs: 0, cpuMs: 0 };
  #pauseMs = WINDOW_MS;
  #givenAtMs = 0;
  #tookMs = 0;

  constructor(system: FreeMemorySystem = SYSTEM) {
    this.#system = system;
  }

  tick(nowMs: number): void {
    const before = this.#window;
    if (nowMs - before.beganMs < WINDOW_MS) return;
    this.#window = { beganMs: nowMs, cpuMs: this.#system.cpuMs() };
    if (this.#window.cpuMs - before.cpuMs >= CALM_SHARE * (nowMs - before.beganMs)) this.#pauseMs = WINDOW_MS;
    else if (nowMs - this.#givenAtMs >= Math.max(this.#pauseMs, PAUSE_TIMES * this.#tookMs)) {
      this.#tookMs = this.#system.giveBack();
      this.#givenAtMs = nowMs;
      this.#pauseMs = Math.min(2 * this.#pauseMs, PAUSE_MAX_MS);
    }
  }
}
