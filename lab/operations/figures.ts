/** What was measured, beside its goal. What is wrong on any machine is no figure: it throws. */

/** Exit code of a run in which all worked, and something took too long. */
export const MISSED = 3;

/** Prints a figure that should be `limit` at most. */
export function figure(what: string, value: number, unit: string, limit?: number): void {
  const isMissed = limit !== undefined && value > limit;
  if (isMissed) process.exitCode = MISSED;
  const goal = limit === undefined ? "" : ` (at most ${limit}${isMissed ? ": MISSED" : ""})`;
  console.log(`${what}: ${Number(value.toFixed(2))} ${unit}${goal}`);
}

/** Does it, and prints the seconds that it took. */
export async function timed<T>(what: string, act: () => Promise<T>, limit?: number): Promise<T> {
  const beganMs = performance.now();
  const result = await act();
  figure(what, (performance.now() - beganMs) / 1000, "s", limit);
  return result;
}
