/**
 * One timer for all that a process looks after several times a second. To wake up costs an idle master more than what it does then,
 * and timers of their own drift apart.
 */

export const PULSE_MS = 100;

interface Chore {
  readonly intervalMs: number;
  readonly work: () => void;
  doneAtMs: number;
}

const chores = new Set<Chore>();
let timer: NodeJS.Timeout | undefined;

function beat(): void {
  const nowMs = performance.now();
  for (const chore of chores) {
    // By the clock, and not by counting: a process with long turns has few pulses.
    if (chore.intervalMs > PULSE_MS && nowMs - chore.doneAtMs < chore.intervalMs - PULSE_MS / 2) continue;
    chore.doneAtMs = nowMs;
    chore.work();
  }
}

/**
 * Does the work again and again, at the pulse that is nearest to its time. It keeps no process running.
 *
 * @returns what ends it
 */
export function onPulse(intervalMs: number, work: () => void): () => void {
  const chore = { intervalMs, work, doneAtMs: performance.now() };
  chores.add(chore);
  timer ??= setInterval(beat, PULSE_MS).unref();
  return () => {
    chores.delete(chore);
    if (chores.size > 0) return;
    clearInterval(timer);
    timer = undefined;
  };
}
