import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { parseWriteRules, RulesTextError } from "./write-rules.ts";

function ruleFor(text: string, key: string): string | undefined {
  return parseWriteRules(text)?.ruleFor(key)?.text;
}

test("the longest pattern that matches counts, and what none matches has no rule", () => {
  const text = `
    # who may write where
    /registry/                      none
    /registry/leases/*/             claim    # each its own
    /registry/leases/clusterset/    hold 20
    /registry/leases/*/leader       only m1 m2
    compact_rev_key                 any`;
  for (const [key, expected] of [
    ["/registry/pods/a", "/registry/ none"],
    ["/registry/leases/a", "/registry/ none"],
    ["/registry/leases/a/b/c", "/registry/leases/*/ claim"],
    ["/registry/leases//b", "/registry/ none"],
    ["/registry/leases/clusterset/x", "/registry/leases/clusterset/ hold 20"],
    ["/registry/leases/x/leader", "/registry/leases/*/leader only m1 m2"],
    ["/registry/leases/x/leaders", "/registry/leases/*/ claim"],
    ["compact_rev_key", "compact_rev_key any"],
    ["compact_rev_keys", undefined],
    ["/registry", undefined],
  ] as const) {
    assert.equal(ruleFor(text, key), expected, key);
  }
});

test("a text without rules puts none in force", () => {
  assert.equal(parseWriteRules(""), undefined);
  assert.equal(parseWriteRules("# nothing\n\n  \r\n"), undefined);
});

test("what is wrong is named by its line", () => {
  for (const [text, message] of [
    ["a any\nb", /^line 2: behind the pattern stands/],
    ["a any\na none", /^line 2: there is a rule for a already/],
    ["a only", /names of parties/],
    ["a hold", /one number of seconds from 1 to 240 is missing/],
    ["a hold 241", /from 1 to 240/],
    ["a hold 20 30", /one number/],
    ["a claim 0", /from 1 to 1000000/],
    ["a any m1", /nothing may stand behind "any"/],
    ["/a*/b any", /stands for a whole part/],
    ["/kmmr/x any", /rules of its own/],
    [`${"x".repeat(513)} any`, /more than 512 bytes/],
    ["#".repeat(40_000), /more than 32768 bytes/],
    [Array.from({ length: 1_001 }, (_, i) => `${i} any`).join("\n"), /^line 1001: more than 1000 rules/],
    [Array.from({ length: 65 }, (_, i) => `/*/${i} any`).join("\n"), /^line 65: more than 64 patterns/],
  ] as const) {
    assert.throws(
      () => parseWriteRules(text),
      (error) => error instanceof RulesTextError && message.test(error.message),
      text.slice(0, 40),
    );
  }
});

/** The same by a regular expression for each pattern. */
function longestMatch(patterns: readonly string[], key: string): number {
  const lengths = patterns.filter((pattern) => {
    const parts = pattern.split("*").map((part) => part.replaceAll(/[.+?^$()[\]{}|\\]/g, "\\$&"));
    return new RegExp(`^${parts.join("[^/]+")}${pattern.endsWith("/") ? "" : "$"}`).test(key);
  });
  return Math.max(0, ...lengths.map(({ length }) => length));
}

test("patterns match as regular expressions would", async () => {
  const part = fc.constantFrom("a", "b", "ab", "*");
  const path = (parts: fc.Arbitrary<string>) =>
    fc
      .tuple(fc.boolean(), fc.array(parts, { minLength: 1, maxLength: 4 }), fc.boolean())
      .map(([begins, all, ends]) => `${begins ? "/" : ""}${all.join("/")}${ends ? "/" : ""}`);
  const patterns = fc.uniqueArray(path(part), { minLength: 1, maxLength: 12 });
  await fc.assert(
    fc.property(patterns, path(fc.constantFrom("a", "b", "ab", "")), (all, key) => {
      const rules = parseWriteRules(all.map((pattern) => `${pattern} any`).join("\n"))!;
      assert.equal(rules.ruleFor(key)?.pattern.length ?? 0, longestMatch(all, key), `${all} ${key}`);
    }),
    { numRuns: 2_000 },
  );
});
