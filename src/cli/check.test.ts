import assert from "node:assert/strict";
import { test } from "node:test";
import { checkText, findingsOf } from "./check.ts";

test("neither a key in a finding nor a lying master paints over the terminal", () => {
  const forged = "\x1b[2J\x9b2J\nm2: forged";
  const findings = findingsOf(
    { findings: [{ what: `put ${forged}`, differences: [{ key: "\xc2\x9b" }] }] },
    0,
  );
  const master = { name: forged, endpoint: "", result: "mended", checkedBytes: 0, problem: null } as const;
  assert.doesNotMatch(checkText([{ ...master, findings }]), /[^\P{Cc}\n]|^m2/mu);
});
