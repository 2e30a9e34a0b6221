/** Damaged texts of write rules, which any party can have all masters read: refused with a line, or read the same again. */
import assert from "node:assert/strict";
import { toHex } from "../../src/base/bytes.ts";
import type { Prng } from "../../src/base/prng.ts";
import { parseWriteRules, RulesTextError } from "../../src/store/write-rules.ts";
import { damaged } from "./damage.ts";

const LINES = [
  "/a/ only east west",
  "/a/*/b claim",
  "/locks/*/ claim 100 # a comment",
  "/leader\thold 15\r",
  "*/x#y any",
  "/o/*/ objects claim 5",
  "/p/ claim 5 only east",
  "/q hold 5 only east west",
  "/ none",
  "# nothing",
];

function check(text: string): void {
  const rules = parseWriteRules(text);
  if (rules === undefined) return;
  assert.deepEqual(parseWriteRules(rules.all.map((rule) => rule.text).join("\n"))?.all, rules.all);
  for (const { pattern, permission } of rules.all) {
    assert.ok(rules.ruleFor(pattern.replaceAll("*", "part")), `no rule for a key of ${pattern}`);
    if (permission.type === "hold") assert.ok(Number.isSafeInteger(permission.durationMs));
    if (permission.type === "claim") assert.ok(Number.isSafeInteger(permission.keysMax ?? 0));
  }
}

/** Gives the parser so many texts, and returns that number. Throws with the text at the first fault. */
export function fuzzRulesTexts(prng: Prng, rounds: number): number {
  for (let round = 0; round < rounds; round++) {
    const bytes = damaged(prng, Buffer.from(LINES.filter(() => prng.chance(0.4)).join("\n")));
    try {
      check(bytes.toString("latin1"));
    } catch (error) {
      if (!(error instanceof RulesTextError)) throw new Error(`rules of ${toHex(bytes)}`, { cause: error });
    }
  }
  return rounds;
}
