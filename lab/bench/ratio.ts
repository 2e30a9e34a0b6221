/** How one series of figures stands to another, and how sure that is. */
export interface Ratio {
  /** Geometric mean of the ratios of the pairs. */
  readonly middle: number;
  /** Two standard errors to each side. */
  readonly low: number;
  readonly high: number;
}

/** Of two or more pairs of positive figures, each measured at nearly the same time. */
export function ratioOf(above: readonly number[], below: readonly number[]): Ratio {
  const logs = above.map((figure, i) => Math.log(figure / below[i]!));
  const mean = logs.reduce((sum, log) => sum + log, 0) / logs.length;
  const variance = logs.reduce((sum, log) => sum + (log - mean) ** 2, 0) / (logs.length - 1);
  const doubt = 2 * Math.sqrt(variance / logs.length);
  return { middle: Math.exp(mean), low: Math.exp(mean - doubt), high: Math.exp(mean + doubt) };
}

/** As people read it: `0.99 (0.97 to 1.01)`. */
export function said({ middle, low, high }: Ratio): string {
  return `${middle.toFixed(2)} (${low.toFixed(2)} to ${high.toFixed(2)})`;
}
