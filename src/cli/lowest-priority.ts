import { existsSync, readdirSync } from "node:fs";
import { constants, setPriority } from "node:os";

/** Linux has a priority for each thread, and those that collect garbage and compile run already. */
const THREADS = "/proc/self/task";

/** From now on this process has the processor only when hardly anybody else wants it, as with `nice -n 19`. */
export function takeLowestPriority(): void {
  const threads = existsSync(THREADS) ? readdirSync(THREADS).map(Number) : [0];
  for (const thread of threads) {
    try {
      setPriority(thread, constants.priority.PRIORITY_LOW);
    } catch {
      // It has ended meanwhile.
    }
  }
}
