/** How many rules the benchmarks put in force. */
export const RULES = 100;

/** Their text: these, which are about the keys that a benchmark writes, and others that are not. Half of those have a "*". */
export function rulesText(used: readonly string[]): string {
  const others = Array.from(
    { length: RULES - used.length },
    (_, i) => `/registry/kind-${i}/${i % 2 === 0 ? "" : "*/name"} none`,
  );
  return `${[...used, ...others].join("\n")}\n`;
}

/** Nobody may put it while they are in force. */
export const FORBIDDEN_KEY = "/registry/kind-1/any/name";
