/** Simulated time stands still within a step: work is said to have taken some. */
import type { Timed } from "../spare-time.ts";

export function timedAs(durationMs: number): Timed {
  return (work) => {
    work();
    return durationMs;
  };
}
