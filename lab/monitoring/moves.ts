/** What a query has to do in a fault. */
import type { Found } from "./prometheus.ts";

export interface Move {
  /** For people, after the query's title. */
  readonly words: string;
  isMade(before: readonly Found[], now: readonly Found[]): boolean;
}

/** A series is new, or more than so many times what it was: what a busy machine had raised before proves nothing. */
export function grows(factor: number): Move {
  return {
    words: `grows more than ${factor} times`,
    isMade(before, now) {
      const earlier = new Map(before.map(({ labels, value }) => [JSON.stringify(labels), value]));
      return now.some(
        ({ labels, value }) => value > factor * (earlier.get(JSON.stringify(labels)) ?? -Infinity),
      );
    },
  };
}

export const rises: Move = { ...grows(1), words: "rises" };
export const fires: Move = { ...rises, words: "fires" };

/** The same beyond a bound: a quantile also creeps up by itself. */
export function risesAbove(bound: number): Move {
  return {
    words: `rises above ${bound}`,
    isMade: (before, now) =>
      rises.isMade(
        before,
        now.filter(({ value }) => value > bound),
      ),
  };
}

/** Each series has this value, give or take the margin. */
export function becomes(wanted: number, margin = 0): Move {
  return {
    words: `is ${margin > 0 ? "about " : ""}${wanted}`,
    isMade: (_, now) => now.length > 0 && now.every(({ value }) => Math.abs(value - wanted) <= margin),
  };
}
