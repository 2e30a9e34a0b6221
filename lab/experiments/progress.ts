/** How far a run is: a bar below all else at a terminal, and before each line elsewhere. */

const BAR_WIDTH = 20;

/** Such as "[#####...............] 36 min left". */
export function barOf(passedMs: number, leftMs: number): string {
  const filled = Math.round((BAR_WIDTH * passedMs) / Math.max(passedMs + leftMs, 1));
  return `[${"#".repeat(filled).padEnd(BAR_WIDTH, ".")}] ${Math.ceil(leftMs / 60_000)} min left`;
}

export class Progress {
  readonly #fromMs = performance.now();
  #endMs = this.#fromMs;

  /** So long it is thought to take from now on. */
  expect(leftMs: number): void {
    this.#endMs = performance.now() + leftMs;
  }

  say(line: string): void {
    const nowMs = performance.now();
    const bar = barOf(nowMs - this.#fromMs, Math.max(0, this.#endMs - nowMs));
    process.stderr.write(process.stderr.isTTY ? `\r\x1b[K${line}\n${bar}` : `${bar}  ${line}\n`);
  }

  end(): void {
    if (process.stderr.isTTY) process.stderr.write("\r\x1b[K");
  }
}
