import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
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

test("a file of rules says who may give a label", async (context) => {
  const file = fileOf("a/ objects any\nlabel site none\nlabel site=west only west\n", context);
  const check = (party: string, value = "west") =>
    kmmr("rules", "check", file, "a/b", "--as", party, "--label", "x=y", `site=${value}`);
  assert.equal((await check("west")).code, 0);
  assert.match((await check("west", "two words")).stdout, /needs a plain word/);
  const { code, stdout } = await check("east");
  assert.equal(code, 1);
  assert.match(stdout, /may not give the label site=west\nby the rule "label site=west only west"/);
});

test("a file of rules that looks otherwise than it reads is refused", async (context) => {
  const check = (text: string) => kmmr("rules", "check", fileOf(text, context), "w/a", "--as", "north");
  for (const line of [
    "w/ only west north #\rw/ only west        ",
    "w/a only north #\x1b[2K",
    "w\u200b/ only west",
    "w/ only west \u2800# never north",
    "w/\u0430 only west",
    `w/ only west${"\t".repeat(30)}north`,
  ]) {
    const { code, stderr } = await check(`w/b any\n${line}\n`);
    assert.equal(code, 2);
    assert.match(stderr, /line 2: a character that cannot be seen/);
  }
  assert.equal((await check("w/\tany # f\u00fcr alle\r\n")).code, 0);
});

test("masters vote for rules, which then hold for the others' clients; the log names who wrote", async (context) => {
  const { child, line } = await startDemo("--ephemeral", "--client-tls", "off");
  try {
    const { masters } = line;
    const folder = dirname(dirname(masters[0]!.dataDir));
    const by = (master: number, ...args: string[]) =>
      kmmr(...args, "--endpoints", masters[master - 1]!.clientUrl);
    const mistaken = await by(1, "rules", "vote", fileOf("names/ claim only m1 m2 100\n", context));
    assert.match(mistaken.stderr, /no party now: 100\./);
    await by(4, "rules", "vote", fileOf("/ any\n", context));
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
    assert.match(shown.stdout, /m4 +1 +void: vote again.* 0\n/);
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
    const second = fileOf(JSON.stringify({ ...rest, signatures: signatures.slice(1, 2) }), context);
    const together = await kmmr("attest", "verify", alone, alone, second, ...genesis, "--challenge", "7");
    assert.match(together.stdout, /^proven by 2 masters/);
    const flipped = signatures.map((hex) => `${hex[0] === "0" ? "1" : "0"}${hex.slice(1)}`);
    const forged = fileOf(JSON.stringify({ ...rest, signatures: flipped }), context);
    const unsigned = await kmmr("attest", "verify", forged, ...genesis, "--challenge", "7");
    assert.equal(unsigned.stdout, "no proof: 0 masters have signed it, and 1 may lie\n");
  } finally {
    child.stdin!.end();
    await once(child, "close");
  }
});

test("the commands of docs/clusters.md run, and what is attested is what was written", async (context) => {
  const page = readFileSync(join(import.meta.dirname, "../../docs/clusters.md"), "utf8");
  const { child, line } = await startDemo("--ephemeral", "--client-tls", "off");
  try {
    const urls = line.masters.map(({ clientUrl }) => clientUrl);
    const given: Record<string, string> = {
      "rules.txt": fileOf(/^```\n([^`]*)/m.exec(page)![1]!, context),
      "leader.json": fileOf("", context),
      "genesis.json": join(dirname(line.masters[0]!.dataDir), "genesis.json"),
    };
    await kmmr("put", "/leader", "first", "--endpoints", urls[0]!);
    const fromMs = Date.now();
    await kmmr("put", "/leader", "second", "--endpoints", urls[1]!);
    const toMs = Date.now();
    let words: string[] = [];
    for (const [, command, file] of page.matchAll(/^kmmr ([^#>\n]+)(?:> (\S+))?/gm)) {
      given["..."] = command!.startsWith("attest") ? urls.join() : urls[0]!;
      words = command!
        .trim()
        .split(" ")
        .map((word) => given[word] ?? word);
      const { code, stdout, stderr } = await kmmr(...words);
      assert.equal(code, 0, `${command}: ${stderr}`);
      if (file !== undefined) writeFileSync(given[file]!, stdout);
    }
    // The last one verifies.
    const { changedAt, ...verdict } = JSON.parse((await kmmr(...words, "--output", "json")).stdout);
    assert.deepEqual(verdict, {
      proven: true,
      signers: 4,
      view: 1,
      key: "/leader",
      challenged: true,
      exists: true,
      sha256: createHash("sha256").update("second").digest("hex"),
      owner: "m1",
      author: "m2",
      createRevision: 2,
      modRevision: 3,
    });
    // Agreed time is within 2 s of the clocks.
    assert.ok(Date.parse(changedAt) >= fromMs - 2000 && Date.parse(changedAt) <= toMs + 2000, changedAt);
    const log = await kmmr("log", "/leader", "--endpoints", urls[2]!, "--output", "json");
    const [second, first] = JSON.parse(log.stdout).changes;
    assert.equal(second.at, changedAt);
    assert.ok(first.at < second.at);
  } finally {
    child.stdin!.end();
    await once(child, "close");
  }
});
