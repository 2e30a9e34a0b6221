import assert from "node:assert/strict";
import { once } from "node:events";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { type CheckedMaster, checkText } from "./check.ts";
import { kmmr, startDemo } from "./testing/demo.ts";

test("a value that was changed on the disk of a running master is found, named and mended; only operators ask", async () => {
  const { child, line } = await startDemo("--ephemeral");
  try {
    const { masters: all, cacert } = line;
    const master = dirname(all[0]!.dataDir);
    const of = ["--data-dir", dirname(master), "--timeout", "8000"];
    const corrupted = await kmmr("demo", "corrupt", "m2", "--data-dir", dirname(master));
    const [, key, revision] = /that of (\S+), revision (\d+)/.exec(corrupted.stdout) ?? [];
    assert.ok(key !== undefined, corrupted.stdout + corrupted.stderr);

    const checked = await kmmr("check", "--output", "json", ...of);
    const { masters } = JSON.parse(checked.stdout) as { masters: readonly CheckedMaster[] };
    assert.deepEqual(
      masters.map(({ name }) => name),
      ["m1", "m2", "m3", "m4"],
    );
    // On a busy machine the master may have been quicker than the command.
    const findings = masters.flatMap((each) => each.findings);
    assert.equal(checked.code, findings[0]?.isNew === true ? 1 : 0);
    assert.deepEqual(
      findings.map(({ differences: [first] }) => [first?.key, first?.revision, first?.found?.sizeBytes]),
      [[key, Number(revision), 1]],
    );
    assert.notEqual(findings[0]!.mendedAt, null);
    const again = await kmmr("check", ...of);
    assert.equal(again.code, 0);
    const [, found, right] = /\n {4}found: (".+")\n {4}right: (".+")\n/.exec(again.stdout) ?? [];
    assert.notEqual(found, right, again.stdout);
    assert.match((await kmmr("check", "--no-values", ...of)).stdout, / in place of .*\n$/);

    const client = join(master, "apiserver-client");
    const tls = ["--cacert", cacert!, "--cert", `${client}.crt`, "--key", `${client}.key`];
    const refused = await kmmr("check", "--endpoints", all[0]!.clientUrl, ...tls);
    assert.match(refused.stdout, /only an operator's certificate/);
    assert.equal(refused.code, 4);
  } finally {
    child.stdin!.end();
    await once(child, "close");
  }
});

test("what was wrong is named by key, revision, sizes and hashes", () => {
  const right: CheckedMaster = {
    name: "m1",
    endpoint: "https://127.0.0.1:1",
    result: "right",
    checkedBytes: 2048,
    findings: [],
    problem: null,
  };
  const difference = {
    key: 'a "key"',
    revision: 7,
    found: null,
    right: { sizeBytes: 1, sha256: "0123456789abcdef", excerpt: null },
  };
  const finding = {
    foundAt: "2026-12-17T20:57:18.970Z",
    mendedAt: null,
    isNew: true,
    what: "chunk 3 does not have its certified hash",
    differences: [difference],
  };
  const masters: CheckedMaster[] = [
    right,
    { ...right, name: "m2", result: "mended", findings: [finding, { ...finding, isNew: false }] },
    { ...right, name: "m3", result: "unknown", problem: "connection refused" },
  ];
  const line = '  "a \\"key\\"", revision 7: nothing in place of 1 byte (01234567)\n';
  assert.equal(
    checkText(masters),
    "MASTER  CHECKED  RESULT\n" +
      "m1      2.0 KiB  all right\n" +
      "m2      2.0 KiB  was wrong, and is right again\n" +
      "m3            -  connection refused\n" +
      `\nm2: chunk 3 does not have its certified hash (2026-12-17T20:57:18.970Z)\n${line}` +
      `\nm2: chunk 3 does not have its certified hash (found earlier, 2026-12-17T20:57:18.970Z)\n${line}`,
  );
});
