/** How many rules the benchmarks put in force. */
export const RULES = 100;

/** Their text. None but the first is about the keys that benchmarks write; half of them have a "*". */
export const RULES_TEXT: string = Array.from({ length: RULES }, (_, i) =>
  i === 0 ? "/registry/pods/ any\n" : `/registry/kind-${i}/${i % 2 === 0 ? "" : "*/name"} none\n`,
).join("");

/** Nobody may put it while they are in force. */
export const FORBIDDEN_KEY = "/registry/kind-1/any/name";
