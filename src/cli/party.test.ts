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
import { formatChange } from "../node/change-file.ts";
import { signatoriesFor } from "../node/view-chain.ts";
import { encodeSettingsChange } from "../replica/settings.ts";
import { encodeViewChange } from "../replica/view-change.ts";
import { partyCommand } from "./party.ts";
import { operatorSigner, readChange, signedBy, writeChange } from "./signing.ts";
import { begin, cluster, folder, run, signerOf } from "./testing/lying-masters.ts";

const FILE = "settings-1.change";
const { clusterId } = begin.membership;
const change = encodeSettingsChange({ clusterId, version: 1, values: { maxTxnOps: 256 } });
const signed = signedBy(operatorSigner({ cluster }), signatoriesFor(begin, change), { change });
const write = () => writeChange(signed, begin);
const sign = (file: string) =>
  partyCommand().parseAsync(["sign", file, "--cluster", cluster], { from: "user" });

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
  assert.doesNotMatch(shown({ party: "m4", isLearner: true }) + shown({}), /WARNING/);
  const ofM4 = (count: number) =>
    begin.members.slice(0, 5).map((one, i) => (i < 5 - count ? one : { ...one, party: "m4" }));
  const { says } = readChange(nextView({ members: ofM4(3) }), { ...begin, members: ofM4(2) });
  assert.match(
    says,
    /m4 gets more votes than may lie/,
    "also one that is beyond already, and also for programs",
  );
});
