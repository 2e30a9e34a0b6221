/** The operator's commands, with files and tunnels that somebody else has had a hand in. */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { type AddressInfo, connect } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { type TestContext, test } from "node:test";
import { createServer } from "node:tls";
import { readAuthority } from "../node/authority.ts";
import { createAuthority, createIdentityKey, issueServerCertificate } from "../node/pki.ts";
import { formatTokenKey } from "../node/token-key.ts";
import { DistinctMasters } from "./distinct-masters.ts";
import { operatorCommand } from "./operator.ts";
import { recoverCommand } from "./recover.ts";
import { cluster, folder, master, run } from "./testing/lying-masters.ts";

const DIGITS = "ab".repeat(32);

/** Puts this key in the place of the only operator's, in a folder with these files. Gives what is printed. */
async function replaceBy(context: TestContext, key: string, files: Record<string, string>): Promise<string> {
  const before = process.cwd();
  process.chdir(mkdtempSync(join(folder, "here")));
  context.after(() => process.chdir(before));
  for (const [name, text] of Object.entries(files)) writeFileSync(name, text, { mode: 0o600 });
  return run(context, operatorCommand(), ["replace", join(cluster, "operator", "operator.key"), key], {});
}

test("the command in the token's file of an operator to come is not run", async (context) => {
  const files = { "theirs.json": formatTokenKey(Buffer.from(DIGITS, "hex"), "touch ran") };
  const said = await replaceBy(context, "theirs.json", files).catch(String);
  assert.ok(!existsSync("ran"));
  assert.match(said, new RegExp(`^Nothing is changed yet.*${DIGITS}`, "s"));
});

for (const digits of [DIGITS, DIGITS.toUpperCase()]) {
  test(`digits are a key, also where a file is named so: ${digits.slice(0, 4)}`, async (context) => {
    const said = await replaceBy(context, digits, { [digits]: createIdentityKey().key });
    assert.match(said, new RegExp(`^Nothing is changed yet.*${DIGITS}`, "s"));
  });
}

/** An endpoint on the loopback that shows a certificate of this master: a new one, as it has several after a renewal. */
async function tunnelTo(
  context: TestContext,
  commonName: string,
  hosts: string[] = [],
  authority = readAuthority(join(cluster, "ca"), "ca"),
): Promise<string> {
  const { port } = new URL(await master(context, { snapshot: () => ({ blob: "state" }) }));
  const pair = await issueServerCertificate(authority, { commonName, hosts });
  const door = createServer({ ...pair, ALPNProtocols: ["h2"] }, (socket) =>
    pipeline(socket, connect(Number(port), "127.0.0.1"), socket, () => {}),
  );
  await once(door.listen(0, "127.0.0.1"), "listening");
  context.after(() => void door.close());
  return `https://127.0.0.1:${(door.address() as AddressInfo).port}`;
}

test("a master behind two tunnels does not confirm its own state in a recovery", async (context) => {
  const log = context.mock.method(console, "log", () => {});
  const recover = async (...names: string[]) => {
    const endpoints = await Promise.all(names.map((name) => tunnelTo(context, name)));
    const flags = ["--cluster", cluster, "--cacert", join(cluster, "admin", "ca.crt"), "--timeout", "60000"];
    const args = [join(folder, names.join("-")), ...flags, "-e", endpoints.join()];
    await recoverCommand().parseAsync(args, { from: "user" });
  };
  await assert.rejects(recover("m1", "m2", "m1"), /both show the certificate of m1/);
  assert.ok(!existsSync(join(folder, "m1-m2-m1")));
  await recover("m1", "m2");
  assert.match(log.mock.calls[0]!.arguments[0], /The very same file is handed out by/);
});

test("a master that is named by its name and by its address does not count twice either", async () => {
  const authority = readAuthority(join(cluster, "ca"), "ca");
  const { cert } = await issueServerCertificate(authority, { commonName: "m1", hosts: ["m1", "10.0.0.1"] });
  const masters = new DistinctMasters();
  const shownAt = (host: string) =>
    masters.tlsFor(host, {}).checkServerIdentity!(host, new X509Certificate(cert).toLegacyObject());
  assert.equal(shownAt("m1"), undefined);
  assert.match(String(shownAt("10.0.0.1")), /would count twice/);
});

test("masters whose etcd gave all members one name are recovered through tunnels", async (context) => {
  context.mock.method(console, "log", () => {});
  const [ofEtcd, trusted] = [await createAuthority("etcd-ca"), join(folder, "both.crt")];
  writeFileSync(trusted, ofEtcd.cert + readFileSync(join(cluster, "admin", "ca.crt"), "utf8"));
  const at = (host: string) => tunnelTo(context, "etcd-server", [host], ofEtcd);
  const recover = (...endpoints: string[]) => {
    const flags = ["--cluster", cluster, "--cacert", trusted, "--timeout", "60000", "-e", endpoints.join()];
    return recoverCommand().parseAsync([join(folder, "of-etcd"), ...flags], { from: "user" });
  };
  const twice = /both show the certificate of etcd-server/;
  await assert.rejects(recover(await at("10.0.0.1"), await at("10.0.0.1")), twice);
  // A host may have kept the one that kmmr init gave it.
  await assert.rejects(recover(await at("10.0.0.1"), await tunnelTo(context, "etcd-server")), twice);
  await recover(await at("10.0.0.1"), await at("10.0.0.2"));
});
