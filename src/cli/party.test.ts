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
import { signatoriesFor } from "../node/view-chain.ts";
import { encodeSettingsChange } from "../replica/settings.ts";
import { partyCommand } from "./party.ts";
import { operatorSigner, signedBy, writeChange } from "./signing.ts";
import { begin, cluster, folder, run } from "./testing/lying-masters.ts";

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
