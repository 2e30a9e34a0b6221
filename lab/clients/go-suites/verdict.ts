/** What the run of one of upstream's tests has shown. */
import type { Ran } from "../client.ts";
import { DIFFERENCES } from "./expected.ts";

/** All but a pass have a reason. */
export interface Verdict {
  readonly kind: "passed" | "differs" | "not run" | "FAILED";
  readonly why?: string;
}

/** A test is excused only if it fails in the way that is known; one that skips itself, or a part, has not passed. */
export function verdictOf(name: string, { code, output }: Ran): Verdict {
  const known = DIFFERENCES.find(({ signs }) => name in signs);
  if (output.includes("--- SKIP: ")) return { kind: "FAILED", why: "it skips itself or a part" };
  if (code === 0 && output.includes(`--- PASS: ${name} `))
    return known === undefined
      ? { kind: "passed" }
      : { kind: "FAILED", why: "it passes, but is said to differ" };
  if (known?.signs[name]?.test(output)) return { kind: "differs", why: known.why };
  return { kind: "FAILED", why: "see its log" };
}
