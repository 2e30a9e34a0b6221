/** Files of changes, in a folder in which somebody else can write. */
import assert from "node:assert/strict";
import fs, {
  chownSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { memberFingerprint, parseCard } from "../node/cards.ts";
import { formatChange } from "../node/change-file.ts";
import { signatoriesFor } from "../node/view-chain.ts";
import { encodeSettingsChange } from "../replica/settings.ts";
import { encodeViewChange } from "../replica/view-change.ts";
import { partyCommand } from "./party.ts";
import { viewsSchema } from "./proven-views.ts";
import { readChange } from "./read-change.ts";
import { operatorSigner, signedBy, writeChange } from "./signing.ts";
import { type Answers, begin, cluster, folder, run, signerOf } from "./testing/lying-masters.ts";

const FILE = "settings-1.change";
const { clusterId } = begin.membership;
const change = encodeSettingsChange({ clusterId, version: 1, values: { maxTxnOps: 256 } });
const signed = signedBy(operatorSigner({ cluster }), signatoriesFor(begin, change), { change });
const write = () => writeChange(signed, begin);
const sign = (file: string) =>
  partyCommand().parseAsync(["sign", file, "--cluster", cluster, "--settings-version", "0"], {
    from: "user",
  });

function enterNewFolder(context: TestContext): void {
  const before = process.cwd();
  process.chdir(mkdtempSync(join(folder, "shared")));
  context.after(() => process.chdir(before));
}

test("a new change is not written through a link that waits for it", (context) => {
  enterNewFolder(context);
  symlinkSync("victim", FILE);
  assert.throws(write, /settings-1.change is there already/);
  assert.deepEqual(readdirSync("."), [FILE]);
});

test("a change is not signed or submitted through a link", async (context) => {
  enterNewFolder(context);
  const written = readFileSync(write(), "utf8");
  // The line more shows which file was written again.
  const marked = `${written}\n`;
  for (const file of [FILE, "victim"]) writeFileSync(file, marked);
  symlinkSync("victim", "link.change");
  await assert.rejects(sign("link.change"), /link.change is a link/);
  await assert.rejects(run(context, partyCommand(), ["submit", "link.change"], {}), /link.change is a link/);
  if (process.getuid?.() === 0) chownSync(FILE, 1_000, 1_000);
  const { uid } = statSync(FILE);
  await sign(FILE);
  assert.deepEqual([readFileSync(FILE, "utf8"), statSync(FILE).uid], [written, uid]);
  assert.equal(readFileSync("victim", "utf8"), marked);
});

test("a file that takes the name of a change while that is signed is neither overwritten nor given away", async (context) => {
  enterNewFolder(context);
  write();
  if (process.getuid?.() === 0) chownSync(FILE, 1_000, 1_000);
  writeFileSync("new.key", "secret", { mode: 0o600 });
  const { openSync, renameSync } = fs;
  const swapped = context.mock.method(fs, "openSync", (path: string, flags: number) => {
    if (path === FILE) renameSync("new.key", FILE);
    return openSync(path, flags);
  });
  syncBuiltinESMExports();
  await assert.rejects(sign(FILE), /was changed meanwhile/).finally(() => {
    swapped.mock.restore();
    syncBuiltinESMExports();
  });
  assert.deepEqual([readFileSync(FILE, "utf8"), statSync(FILE).uid], ["secret", process.getuid?.()]);
});

const nextView = (more: object) =>
  encodeViewChange({ ...begin, clusterId, viewId: 2, previous: begin.membership.digest, ...more });

test("files of one change that were signed in different views are not put together", async (context) => {
  enterNewFolder(context);
  const written = readFileSync(write(), "utf8");
  const view = nextView({ members: begin.members.slice(0, 4) });
  const views = [signedBy(operatorSigner({ cluster }), signatoriesFor(begin, view), { change: view })];
  writeFileSync("other.change", formatChange(signed, "", views));
  await assert.rejects(run(context, partyCommand(), ["submit", FILE, "other.change"], {}), /in another view/);
  assert.equal(readFileSync(FILE, "utf8"), written);
});

test("a program that looks at a change is told of a rescue", async (context) => {
  enterNewFolder(context);
  const log = context.mock.method(console, "log", () => {});
  const rescue = nextView({ isRescue: true });
  const { signature } = signedBy(signerOf(0), signatoriesFor(begin, rescue), { change: rescue });
  for (const file of [write(), writeChange({ change: rescue, signature }, begin)])
    await partyCommand().parseAsync(["show", file, "--cluster", cluster, "--output", "json"], {
      from: "user",
    });
  assert.deepEqual(
    log.mock.calls.map((call) => JSON.parse(call.arguments[0]).isRescue),
    [false, true],
  );
});

test("who signs is warned of a party that gets more than f votes", () => {
  const before = { ...begin, members: begin.members.slice(0, 4) };
  const shown = (fifth: object) =>
    readChange(nextView({ members: [...before.members, { ...begin.members[4]!, ...fifth }] }), before).text;
  assert.match(shown({ party: "m4" }), /^WARNING: m4 gets more votes than may lie/m);
  assert.doesNotMatch(shown({ party: "m4", isLearner: true }) + shown({}), /WARNING: m/);
  const ofM4 = (count: number) =>
    begin.members.slice(0, 5).map((one, i) => (i < 5 - count ? one : { ...one, party: "m4" }));
  const { says } = readChange(nextView({ members: ofM4(3) }), { ...begin, members: ofM4(2) });
  assert.match(
    says,
    /m4 gets more votes than may lie/,
    "also one that is beyond already, and also for programs",
  );
});

test("a change of the settings is signed only if it is the next one, for it could be kept until it does harm", async (context) => {
  enterNewFolder(context);
  const later = encodeSettingsChange({ clusterId, version: 3, values: { quotaBytes: 1 << 20 } });
  const file = writeChange(
    signedBy(operatorSigner({ cluster }), signatoriesFor(begin, later), { change: later }),
    begin,
  );
  const at = (version: number, cluster_id = clusterId) => ({
    settings: () => ({ version, header: { cluster_id } }),
  });
  const signAt = (...masters: Answers[]) =>
    run(context, partyCommand(), ["sign", file, "--output", "json"], ...masters);
  await assert.rejects(signAt(at(0)), /version 3 of the settings, and the next one is 1/);
  await assert.rejects(sign(file), /the next one is 1/);
  await assert.rejects(signAt(at(2), at(0)), /nothing is signed/);
  await assert.rejects(signAt(at(2, 7n)), /another cluster/);
  assert.equal(JSON.parse(await signAt(at(2))).version, 3);
});

test("a second master in a party's folder is of that party", async (context) => {
  enterNewFolder(context);
  context.mock.method(console, "log", () => {});
  for (const master of ["b=10.0.0.1", "a=10.0.0.2", "c=10.0.0.3"])
    await partyCommand().parseAsync(["new", master, "--out", "mine"], { from: "user" });
  for (const name of ["a", "c"])
    assert.equal(parseCard(readFileSync(`mine/${name}.card`, "utf8")).party, "b");
});

test("a program that looks at a change sees hosts and fingerprints of the masters", async (context) => {
  enterNewFolder(context);
  const log = context.mock.method(console, "log", () => {});
  const members = begin.members.slice(0, 4);
  const view = nextView({ members });
  const file = writeChange(
    signedBy(operatorSigner({ cluster }), signatoriesFor(begin, view), { change: view }),
    begin,
  );
  await partyCommand().parseAsync(["show", file, "--cluster", cluster, "--output", "json"], { from: "user" });
  assert.deepEqual(
    JSON.parse(log.mock.calls[0]!.arguments[0]).members,
    members.map((one) => ({
      name: one.name,
      party: one.name,
      host: one.peerHost,
      fingerprint: memberFingerprint(one),
    })),
  );
});

test("a proof with more witnesses than a view can have is refused before any is checked", () => {
  const withWitnesses = (length: number) => [
    { change: "", signature: "", witnesses: Array.from({ length }, () => ({ member: 0, signature: "" })) },
  ];
  assert.deepEqual(
    [4, 1000].map((count) => viewsSchema.safeParse(withWitnesses(count)).success),
    [true, false],
  );
});

test("who signs is warned where a spare key or a lower threshold lets fewer parties decide", () => {
  const operatorsOf = (needed: number, length: number) => ({
    needed,
    publicKeys: Array.from({ length }, (_, i) => signerOf(i).publicKey),
  });
  const isWarned = (before: [number, number], next: [number, number]) => {
    const basis = { ...begin, operators: operatorsOf(...before) };
    const { says, text } = readChange(nextView({ operators: operatorsOf(...next) }), basis);
    return /a quorum is/.test(says) && /^WARNING/m.test(text);
  };
  assert.ok(isWarned([3, 4], [3, 5]) && isWarned([3, 4], [2, 4]));
  assert.ok(!isWarned([3, 4], [4, 5]) && !isWarned([3, 5], [3, 4]) && !isWarned([1, 1], [1, 2]));
});
