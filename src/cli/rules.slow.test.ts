import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { kmmr, startDemo } from "./testing/demo.ts";

function fileOf(text: string, context: { after(done: () => void): void }): string {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-rules-test-"));
  context.after(() => rmSync(folder, { recursive: true }));
  const file = join(folder, "rules.txt");
  writeFileSync(file, text);
  return file;
}

test("a file of rules says who may change a key, and what is wrong with it", async (context) => {
  const file = fileOf("own/east/ only east\nlease hold 20\n", context);
  const allowed = await kmmr("rules", "check", file, "own/east/a", "--as", "east");
  assert.equal(allowed.stdout, 'east may change own/east/a: always\nby the rule "own/east/ only east"\n');
  const refused = await kmmr("rules", "check", file, "own/east/a", "--as", "west", "--output", "json");
  assert.equal(refused.code, 1);
  assert.deepEqual(JSON.parse(refused.stdout), {
    key: "own/east/a",
    party: "west",
    may: false,
    when: "only east may change it",
    rule: "own/east/ only east",
  });
  const wrong = await kmmr("rules", "check", fileOf("a any\nb many", context), "a", "--as", "west");
  assert.equal(wrong.code, 2);
  assert.match(wrong.stderr, /rules.txt: line 2: behind the pattern stands/);
});

test("masters vote for rules, which then hold for the others' clients; the log names who wrote", async (context) => {
  const { child, line } = await startDemo("--ephemeral", "--client-tls", "off");
  try {
    const { masters } = line;
    const folder = dirname(dirname(masters[0]!.dataDir));
    const by = (master: number, ...args: string[]) =>
      kmmr(...args, "--endpoints", masters[master - 1]!.clientUrl);
    const file = fileOf("names/ claim\n", context);
    assert.match((await by(1, "rules", "vote", file)).stdout, /^m1 has voted; too few/);
    assert.match((await by(2, "rules", "vote", file)).stdout, /^m2 has voted; too few/);
    assert.equal((await by(4, "put", "names/a", "4")).code, 0);
    assert.match((await by(3, "rules", "vote", file)).stdout, /^m3 has voted; these rules are in force/);
    const refused = await by(1, "put", "names/a", "1");
    assert.equal(refused.code, 1);
    assert.match(refused.stderr, /permission denied/);
    assert.equal((await by(1, "put", "names/b", "1")).code, 0);

    const shown = await kmmr("rules", "show", "--data-dir", folder);
    assert.match(shown.stdout, /^names\/ claim\n/);
    assert.match(shown.stdout, /m4 +1 +none.* 0\n/);
    assert.match(shown.stdout, /m1 +1 +for what is in force.* 1\n/, "it was denied once");
    assert.match(shown.stdout, /m3 +1 +for what is in force/);
    const log = await kmmr("log", "names/a", "--data-dir", folder, "--output", "json");
    const { changes } = JSON.parse(log.stdout) as { readonly changes: readonly Record<string, unknown>[] };
    assert.deepEqual(
      changes.map(({ change, master, party, sizeBytes }) => [change, master, party, sizeBytes]),
      [["written", "m4", "m4", 1]],
    );

    const attested = await kmmr(
      "attest",
      "names/a",
      "--challenge",
      "7",
      "--data-dir",
      folder,
      "--output",
      "json",
    );
    assert.equal(attested.code, 0, attested.stderr);
    const statement = fileOf(attested.stdout, context);
    const genesis = ["--genesis", join(dirname(masters[0]!.dataDir), "genesis.json")];
    const proven = await kmmr("attest", "verify", statement, ...genesis, "--challenge", "7");
    assert.match(
      proven.stdout,
      /^proven by 4 masters: names\/a has a value .*\n {2}created by m4 at revision/,
    );
    const old = await kmmr("attest", "verify", statement, ...genesis, "--challenge", "8");
    assert.equal(old.code, 1);
    const { signatures, ...rest } = JSON.parse(attested.stdout) as { readonly signatures: readonly string[] };
    const alone = fileOf(JSON.stringify({ ...rest, signatures: signatures.slice(0, 1) }), context);
    const tooFew = await kmmr("attest", "verify", alone, ...genesis, "--challenge", "7");
    assert.equal(tooFew.stdout, "no proof: 1 masters have signed it, and 1 may lie\n");
  } finally {
    child.stdin!.end();
    await once(child, "close");
  }
});
