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

test("both values are shown, in plain ASCII, and no more of them than a correct master sends", () => {
  const tricky = Buffer.from('"\\x41\x1b[2J\r\u202e').toString("latin1");
  const differences = [
    {
      key: "k",
      revision: 7,
      found: { sizeBytes: tricky.length, excerpt: tricky },
      right: { sizeBytes: 5000, excerpt: "x".repeat(4000), offsetBytes: 1000 },
    },
  ];
  const findings = findingsOf({ findings: [{ differences }] }, 0);
  assert.deepEqual(findings[0]!.differences[0]!.found!.excerpt, { offsetBytes: 0, base64: btoa(tricky) });
  const master = { name: "m1", endpoint: "", result: "mended", checkedBytes: 0, problem: null } as const;
  const lines = checkText([{ ...master, findings }]).split("\n");
  assert.deepEqual(lines.slice(-3, -1), [
    String.raw`    found: "\"\\x41\x1b[2J\x0d\xe2\x80\xae"`,
    `    right, from byte 1000: "${"x".repeat(256)}"...`,
  ]);
});

test("a time that is none does not end the command", () => {
  assert.equal(findingsOf({ findings: [{ foundAtMs: 9e15, mendedAtMs: 9e15 }] }, 0).length, 1);
});

test("two that go by one name are told apart by their endpoints", () => {
  const right = { name: "m2", result: "right", checkedBytes: 1, findings: [], problem: null } as const;
  const text = checkText([
    { ...right, endpoint: "a:1", result: "mended" },
    { ...right, endpoint: "b:1" },
  ]);
  assert.match(text, /m2 at a:1 .* was wrong/);
  assert.match(text, /m2 at b:1 .* all right/);
});
