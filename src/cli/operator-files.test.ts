import assert from "node:assert/strict";
import { createPrivateKey, generateKeyPairSync } from "node:crypto";
import {
  chmodSync,
  chownSync,
  lchownSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { readAuthority } from "../node/authority.ts";
import { NodeSigner, NodeVerifier } from "../node/crypto.ts";
import { formatTokenKey } from "../node/token-key.ts";
import { readOperatorKey, tokenKey } from "./operator-key.ts";
import { kmmrIn } from "./testing/demo.ts";

const folder = mkdtempSync(join(tmpdir(), "kmmr-keys-"));
const file = (name: string) => join(folder, name);
const run = (args: readonly string[], env: Readonly<Record<string, string>> = {}) =>
  kmmrIn(folder, ["operator", ...args], env);
after(() => rmSync(folder, { recursive: true, force: true }));

test("a key under a passphrase signs for who knows it, and has the same public half", async () => {
  const made = JSON.parse((await run(["new", "own.key", "--output", "json"])).stdout) as { key: string };
  writeFileSync(file("one"), "correct horse\n");
  writeFileSync(file("two"), "battery staple");
  await run(["passphrase", "own.key"], { KMMR_NEW_PASSPHRASE_FILE: file("one") });
  const text = readFileSync(file("own.key"), "utf8");
  assert.match(text, new RegExp(`^Public key: ${made.key}\n-----BEGIN ENCRYPTED PRIVATE KEY-----\n`));
  // Readable by others, too: it is an ordinary PKCS#8.
  const key = createPrivateKey({ key: text, passphrase: "correct horse" });
  assert.equal(Buffer.from(new NodeSigner(key).publicKey).toString("hex"), made.key);
  const wrong = await run(["passphrase", "own.key"], {
    KMMR_PASSPHRASE_FILE: file("two"),
    KMMR_NEW_PASSPHRASE_FILE: file("two"),
  });
  assert.match(wrong.stderr, /own\.key: the passphrase is wrong, or the file is damaged/);
  assert.equal(wrong.code, 2);
  assert.equal(readFileSync(file("own.key"), "utf8"), text);
  const files = { KMMR_PASSPHRASE_FILE: file("one"), KMMR_NEW_PASSPHRASE_FILE: file("two") };
  assert.equal((await run(["passphrase", "own.key"], files)).code, 0);
  const again = createPrivateKey({
    key: readFileSync(file("own.key"), "utf8"),
    passphrase: "battery staple",
  });
  assert.ok(again.equals(key));
});

test("a key in a token signs by a command, and one that signs with another key is refused at once", async () => {
  await run(["new", "inside.key"]);
  const { publicKey } = new NodeSigner(readFileSync(file("inside.key"), "utf8"));
  const digits = Buffer.from(publicKey).toString("hex");
  // What a token does, by the command line of OpenSSL's place in Node.
  writeFileSync(
    file("sign.mjs"),
    `import { sign } from "node:crypto"; import { readFileSync, writeSync } from "node:fs";
     writeSync(1, sign(null, readFileSync(0), readFileSync(process.argv[2])));`,
  );
  const signWith = `"${process.execPath}" "${file("sign.mjs")}" "${file("inside.key")}"`;
  const made = await run(["token", "token.json", "--public-key", digits, "--sign-with", signWith]);
  assert.equal(made.code, 0, made.stderr);
  const statement = Buffer.from("a change");
  const key = readOperatorKey("", file("token.json"));
  assert.ok(new NodeVerifier().verify(publicKey, statement, key.sign(statement)));
  const byFiles = (command: string) => tokenKey(formatTokenKey(publicKey, command));
  assert.deepEqual(byFiles(`${signWith} < {in} > {out}`).sign(statement), key.sign(statement));
  const long = Buffer.alloc(1025);
  assert.ok(new NodeVerifier().verify(publicKey, long, key.sign(long)), "whole, which all rules take");
  const other = await run(["token", "other.json", "--public-key", "ab".repeat(32), "--sign-with", signWith]);
  assert.match(other.stderr, /has signed with another key than the one in the file/);
  const broken = await run(["token", "other.json", "--public-key", digits, "--sign-with", "exit 7"]);
  assert.match(broken.stderr, /the command that signs ended with exit code 7/);
  assert.throws(() => readFileSync(file("other.json")), /ENOENT/);
});

test("no command is taken from a file that another user could have written", () => {
  const planted = file("planted.key");
  writeFileSync(planted, formatTokenKey(new Uint8Array(32), "true"), { mode: 0o644 });
  writeFileSync(file("planted.crt"), "");
  readOperatorKey("", planted);
  const refused = (why: RegExp) => {
    assert.throws(() => readOperatorKey("", planted), why);
    assert.throws(() => readAuthority(folder, "planted"), why);
  };
  symlinkSync(planted, file("link.key"));
  assert.throws(() => readOperatorKey("", file("link.key")), /link\.key: .* is a link/);
  for (const mode of [0o620, 0o602]) {
    chmodSync(planted, mode);
    refused(/planted\.key: .* others may write/);
  }
  if (process.getuid?.() !== 0) return;
  chmodSync(planted, 0o600);
  chownSync(planted, 65_532, 0);
  refused(/planted\.key: .* belongs to user 65532/);
  chownSync(planted, 0, 0);
  chownSync(folder, 65_532, 0);
  refused(/planted\.key: .* lies in a folder of user 65532/);
  chownSync(folder, 0, 0);
});

test("no command is taken from a path that another user can lead elsewhere between two looks", () => {
  mkdirSync(file("above/own"), { recursive: true, mode: 0o755 });
  writeFileSync(file("above/own/token.key"), formatTokenKey(new Uint8Array(32), "true"), { mode: 0o600 });
  symlinkSync(file("above/own"), file("linked"));
  const read = (path: string) => () => readOperatorKey("", file(`${path}/token.key`));
  for (const path of ["above/own", "linked"]) {
    read(path)();
    chmodSync(file("above"), 0o777);
    assert.throws(read(path), /anybody may write .*above/);
    chmodSync(file("above"), 0o1777);
    read(path)();
  }
  if (process.getuid?.() !== 0) return;
  lchownSync(file("linked"), 65_532, 0);
  assert.throws(read("linked"), /lies in a folder of user 65532 \(.*linked\)/);
  chownSync(file("above"), 65_532, 0);
  assert.throws(read("above/own"), /lies in a folder of user 65532 \(.*above\)/);
});

test("what is no operator's key is said to be none, and stays as it is", async () => {
  const other = generateKeyPairSync("ec", { namedCurve: "P-256" });
  writeFileSync(file("text"), "hello");
  writeFileSync(file("other.key"), other.privateKey.export({ type: "pkcs8", format: "pem" }));
  writeFileSync(file("other.pem"), other.publicKey.export({ type: "spki", format: "pem" }));
  const token = (publicKey: string) =>
    run(["token", "none.json", "--public-key", publicKey, "--sign-with", "true"]);
  assert.match((await run(["passphrase", "text"])).stderr, /^kmmr: text: this is no private key in PEM/);
  assert.match((await run(["passphrase", "other.key"])).stderr, /an Ed25519 private key is needed/);
  assert.match((await token("text")).stderr, /^kmmr: --public-key: text: this is no public key in PEM/);
  assert.match((await token("other.pem")).stderr, /an Ed25519 key is needed/);
  assert.equal(readFileSync(file("text"), "utf8"), "hello");
});
