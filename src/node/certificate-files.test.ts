import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { appendFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { connect, createServer } from "node:tls";
import { kmmrIn } from "../cli/testing/demo.ts";
import { newAuthorityKey, readAuthority, tokenAuthorityKey } from "./authority.ts";
import {
  certificatesIn,
  renewCertificates,
  replaceAuthorities,
  retireAuthorities,
} from "./certificate-files.ts";
import {
  createMasterKeys,
  OPERATORS_AUTHORITY,
  type PlannedMaster,
  writeDeployment,
  writeMaster,
} from "./deployment.ts";
import { createAuthority, issueClientCertificate, issueServerCertificate } from "./pki.ts";

const DAY_MS = 24 * 60 * 60 * 1000;

async function freshFolder(context: TestContext): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-certificates-"));
  context.after(() => rmSync(folder, { recursive: true }));
  const masters = ["a", "b", "c", "d"].map((name, index): PlannedMaster => {
    const listen = { listenHost: "0.0.0.0", clientListenHost: "0.0.0.0", dataDir: "data" };
    return { name, host: `10.0.0.${index + 1}`, peerPort: 2380, clientPort: 2379, ...listen };
  });
  await writeDeployment(folder, { masters, clientTls: true });
  return folder;
}

test("renewed certificates say the same, and old and new ones are good with each other", async (context) => {
  const folder = await freshFolder(context);
  const read = (path: string) => readFileSync(join(folder, path), "utf8");
  const certificate = (path: string) => new X509Certificate(read(path));
  // Of another authority, as where the operator has one of his own.
  const foreign = await issueServerCertificate(await createAuthority("own"), { commonName: "d", hosts: [] });
  writeFileSync(join(folder, "d/server.crt"), foreign.cert);

  const paths = ["a/server", "a/apiserver-client", "admin/client"];
  const authorities = ["ca/ca", "ca/clients-of-a", "ca/ca"];
  const before = [...paths, ...authorities].map((path) => certificate(`${path}.crt`));
  const links = read("a/peer.crt");
  // As kmmr init says, the keys of masters are on their hosts only; of c not even the certificates are left here.
  for (const key of ["identity", "peer", "server", "apiserver-client"]) rmSync(join(folder, `b/${key}.key`));
  rmSync(join(folder, "c"), { recursive: true });
  const local = ["localhost", "127.0.0.1", "::1"];
  assert.deepEqual(await renewCertificates(folder), {
    renewed: ["a", "b", "d"],
    missing: ["c"],
    hosts: { a: [...local, "10.0.0.1", "a"], b: [...local, "10.0.0.2", "b"] },
    notRenewed: [{ path: "d/server.crt", endsAtMs: Date.parse(certificate("d/server.crt").validTo) }],
    widened: [],
  });
  const after = [...paths, ...authorities].map((path) => certificate(`${path}.crt`));
  for (const [index, old] of before.slice(0, 3).entries()) {
    const [renewed, oldAuthority, newAuthority] = [after[index]!, before[index + 3]!, after[index + 3]!];
    assert.notEqual(renewed.serialNumber, old.serialNumber);
    assert.deepEqual(
      [renewed.subject, renewed.subjectAltName, renewed.keyUsage],
      [old.subject, old.subjectAltName, old.keyUsage],
    );
    for (const authority of [oldAuthority, newAuthority]) {
      for (const issued of [old, renewed]) {
        assert.ok(issued.checkIssued(authority) && issued.verify(authority.publicKey));
      }
    }
  }
  assert.equal(read("a/clients.crt"), read("ca/clients-of-a.crt") + read("ca/ca.crt"));
  assert.equal(read("a/ca.crt"), read("ca/ca.crt"));
  assert.equal(read("a/peer.crt"), links);
  assert.equal(read("d/server.crt"), foreign.cert);
  const found = certificatesIn(folder);
  assert.ok(found.some(({ path }) => path === join("b", "server.crt")));
  assert.ok(found.every(({ endsAtMs }) => endsAtMs > Date.now() + 3_000 * DAY_MS));
});

test("an authority that was taken out of a file stays out, and what is not renewed is named with its end", async (context) => {
  const folder = await freshFolder(context);
  const company = await createAuthority("company");
  const server = await issueServerCertificate(company, { commonName: "a", hosts: [] });
  const files = { "a/clients.crt": company.cert, "a/ca.crt": company.cert, "a/server.crt": server.cert };
  for (const [path, text] of Object.entries(files)) writeFileSync(join(folder, path), text);
  rmSync(join(folder, "b/clients.crt"));
  const { code, stdout } = await kmmrIn(folder, ["certificates", "renew", "--cluster", "."]);
  assert.equal(code, 0);
  for (const [path, text] of Object.entries(files)) {
    assert.equal(readFileSync(join(folder, path), "utf8"), text, path);
    const end = new Date(new X509Certificate(text).validTo).toISOString().slice(0, 10);
    assert.match(stdout, new RegExp(`except those named below.*NOT renewed.*${path} +${end}`, "s"));
  }
  assert.match(stdout, /was ADDED.*\n.*: b\/clients.crt\n/);
});

test("a new authority is added where the one that it replaces is trusted, and that is said", async (context) => {
  const folder = await freshFolder(context);
  const old = readFileSync(join(folder, "a/clients.crt"));
  await replaceAuthorities(folder, newAuthorityKey());
  // As if it was fetched again from a host that never got the new one.
  writeFileSync(join(folder, "a/clients.crt"), old);
  const { widened, notRenewed } = await renewCertificates(folder);
  assert.deepEqual([widened, notRenewed], [["a/clients.crt"], []]);
  assert.ok(await connects(endsOf(folder), endsOf(folder)));
});

test("nor does an authority that was taken out of a file come back when it is replaced", async (context) => {
  const folder = await freshFolder(context);
  const company = await createAuthority("company");
  writeFileSync(join(folder, "a/clients.crt"), company.cert);
  const { code, stdout } = await kmmrIn(folder, ["certificates", "replace", "--cluster", "."]);
  assert.equal(code, 0);
  assert.match(stdout, /NOT added.*: a\/clients.crt\n/);
  await renewCertificates(folder);
  retireAuthorities(folder);
  assert.equal(readFileSync(join(folder, "a/clients.crt"), "utf8"), company.cert);
});

test("a damaged file is named, and nothing is replaced then", async (context) => {
  const folder = await freshFolder(context);
  const first = readFileSync(join(folder, "ca", "ca.crt"), "utf8");
  for (const file of [join("ca", "clients-of-d.key"), join("d", "server.crt")]) {
    const path = join(folder, file);
    const text = readFileSync(path, "utf8");
    writeFileSync(path, text.replace(/\n[^\n]{20}/, "\n"));
    await assert.rejects(renewCertificates(folder), ({ name, message }: Error) => {
      assert.equal(name, "KeyError");
      assert.ok(message.startsWith(path), message);
      return true;
    });
    writeFileSync(path, text);
  }
  assert.equal(readFileSync(join(folder, "ca", "ca.crt"), "utf8"), first);
});

test("a host that was taken over gets no certificate of the operator, or of another master, by handing one in", async (context) => {
  const folder = await freshFolder(context);
  const read = (path: string) => readFileSync(join(folder, path), "utf8");
  const real = readAuthority(join(folder, "ca"), "ca");
  const planted = await createAuthority(OPERATORS_AUTHORITY);
  const ofA = { commonName: "d", hosts: ["10.0.0.1"] };
  const refused = async (cert: string) => {
    writeFileSync(join(folder, "d/server.crt"), cert);
    const before = read("a/apiserver-client.crt");
    await assert.rejects(renewCertificates(folder), /d\/server.crt: is not what was issued to d/);
    assert.equal(read("a/apiserver-client.crt"), before);
  };
  // It sees these two in handshakes.
  await refused(read("admin/client.crt"));
  await refused(read("a/server.crt"));
  await refused((await issueServerCertificate({ ...planted, cert: real.cert }, ofA)).cert);
  await refused((await issueClientCertificate(real, ofA)).cert);
  appendFileSync(join(folder, "d/ca.crt"), planted.cert);
  await replaceAuthorities(folder, newAuthorityKey());
  await refused((await issueServerCertificate(planted, ofA)).cert);
});

test("a stolen authority gets no host of another master into a certificate of the new one", async (context) => {
  const folder = await freshFolder(context);
  const stolen = readAuthority(join(folder, "ca"), "ca");
  await replaceAuthorities(folder, newAuthorityKey());
  const renewWith = async (...hosts: string[]) => {
    const { cert } = await issueServerCertificate(stolen, { commonName: "d", hosts });
    writeFileSync(join(folder, "d/server.crt"), cert);
    return renewCertificates(folder);
  };
  const ofOther = /d\/server.crt: names \S+, as master a does/;
  for (const host of ["10.0.0.1", "::ffff:a00:1", "a", "A."]) await assert.rejects(renewWith(host), ofOther);
  for (const hosts of [["10.0.0.4", "10.0.0.9"], ["*.example.org"]])
    await assert.rejects(renewWith(...hosts), /d\/server.crt: names more hosts than kmmr gives/);
  assert.deepEqual((await renewWith("10.0.0.4", "d")).hosts.d?.slice(3), ["10.0.0.4", "d"]);
  // A party has the certificates of its own masters only, and those that came later are in no genesis.
  for (const path of ["a", "ca/clients-of-a.crt"]) rmSync(join(folder, path), { recursive: true });
  await assert.rejects(renewWith("10.0.0.1"), ofOther);
  for (const name of ["operator", "b", "c", "d"]) rmSync(join(folder, name, "genesis.json"));
  await assert.rejects(renewWith("10.0.0.2"), /names 10.0.0.2, as master b does/);
});

/** Adds master e, which is in no genesis. */
async function addMasterAt(folder: string, host: string): Promise<void> {
  const listen = { listenHost: "0.0.0.0", clientListenHost: "0.0.0.0", dataDir: "data" };
  const master = { name: "e", host, peerPort: 2480, clientPort: 2479, ...listen };
  const authority = readAuthority(join(folder, "ca"), "ca");
  await writeMaster(folder, { master, keys: await createMasterKeys("e"), authority, clientTls: true });
}

test("a later master on the host of another does not keep a stolen authority in force", async (context) => {
  const folder = await freshFolder(context);
  await addMasterAt(folder, "10.0.0.1");
  await replaceAuthorities(folder, newAuthorityKey());
  const renewWith = (name: string, host: string) => renewCertificates(folder, undefined, [{ name, host }]);
  await assert.rejects(renewWith("d", "10.0.0.1"), /--trust-host e=10.0.0.1/);
  await assert.rejects(renewWith("e", "10.0.0.2"), /--trust-host e=10.0.0.1/);
  assert.ok((await renewWith("e", "10.0.0.1")).hosts.e?.includes("10.0.0.1"));
  retireAuthorities(folder);
});

test("a later master does not get the host of one that shows the certificate of its etcd", async (context) => {
  const folder = await freshFolder(context);
  const ofEtcd = await issueServerCertificate(await createAuthority("etcd-ca"), {
    commonName: "a",
    hosts: [],
  });
  writeFileSync(join(folder, "a/server.crt"), ofEtcd.cert);
  await addMasterAt(folder, "10.0.0.1");
  await replaceAuthorities(folder, newAuthorityKey());
  await assert.rejects(renewCertificates(folder), /names 10.0.0.1, as master a does/);
});

test("an odd certificate of one host is named, with what to do, and nothing is replaced", async (context) => {
  const folder = await freshFolder(context);
  const read = (path: string) => readFileSync(join(folder, path), "utf8");
  const before = read("a/apiserver-client.crt");
  const refused = async (file: string, marker: string, offset: number, act: () => Promise<unknown>) => {
    const text = read(file);
    const { raw } = new X509Certificate(text);
    raw[raw.indexOf(marker, 0, "hex") + offset] = 32;
    writeFileSync(join(folder, file), String(new X509Certificate(raw)));
    await assert.rejects(act(), { name: "KeyError", message: new RegExp(`${file}: .*fetch it again`) });
    assert.equal(read("a/apiserver-client.crt"), before);
    writeFileSync(join(folder, file), text);
  };
  const renew = () => renewCertificates(folder);
  for (const act of [renew, () => replaceAuthorities(folder, newAuthorityKey())]) {
    // The kind of its key, and the month in which it ends.
    await refused("d/ca.crt", "2a8648ce3d0201", 6, act);
    await refused("d/apiserver-client.crt", "5a170d", 5, act);
  }
  // An extension that is no list of policies (2.5.29.32), which only the library that signs looks into.
  await refused("d/apiserver-client.crt", "0603551d0e", 4, renew);
});

test("a host cannot keep a stolen authority in force with one that seems to have issued everything", async (context) => {
  const folder = await freshFolder(context);
  const read = (path: string) => readFileSync(join(folder, path), "utf8");
  const stolen = read("ca/ca.crt");
  // Without the identifier of its key (2.5.29.14) only its name is compared.
  const { raw } = new X509Certificate((await createAuthority(OPERATORS_AUTHORITY)).cert);
  raw[raw.indexOf("0603551d0e", 0, "hex") + 4] = 99;
  appendFileSync(join(folder, "d/ca.crt"), String(new X509Certificate(raw)));
  await replaceAuthorities(folder, newAuthorityKey());
  await renewCertificates(folder);
  retireAuthorities(folder);
  assert.ok(!read("a/clients.crt").includes(stolen));
});

/** What a master and a client have of the files at this moment. */
function endsOf(folder: string, client = "a/apiserver-client") {
  const read = (path: string) => readFileSync(join(folder, path));
  return {
    server: { cert: read("a/server.crt"), key: read("a/server.key"), ca: read("a/clients.crt") },
    client: { cert: read(`${client}.crt`), key: read(`${client}.key`), ca: read("a/ca.crt") },
  };
}

type Ends = ReturnType<typeof endsOf>;

async function connects({ client }: Ends, { server }: Ends): Promise<boolean> {
  const door = createServer({ ...server, requestCert: true }, (socket) =>
    socket.on("error", () => {}).end("yes"),
  );
  await once(door.listen(0, "127.0.0.1"), "listening");
  const socket = connect({ ...client, host: "127.0.0.1", port: (door.address() as AddressInfo).port });
  const answer = await socket.toArray().catch(() => []);
  door.close();
  return answer.length > 0;
}

test("lost authorities are replaced in steps that shut nobody out, and the last one shuts out the old", async (context) => {
  const folder = await freshFolder(context);
  const ofEtcd = (await createAuthority("etcd-ca")).cert;
  appendFileSync(join(folder, "a/clients.crt"), ofEtcd);
  const thieves = [endsOf(folder), endsOf(folder, "admin/client")];
  for (const lost of ["ca", "admin"]) rmSync(join(folder, lost), { recursive: true });
  const step = async (act: () => unknown) => {
    const before = endsOf(folder);
    await act();
    assert.ok((await connects(before, endsOf(folder))) && (await connects(endsOf(folder), before)));
  };
  await step(() => replaceAuthorities(folder, newAuthorityKey()));
  assert.throws(() => retireAuthorities(folder), /renew comes first/);
  await step(() => renewCertificates(folder));
  await step(() => retireAuthorities(folder));
  const now = endsOf(folder, "admin/client");
  assert.ok(await connects(now, now));
  for (const thief of thieves) {
    assert.ok(!(await connects({ ...thief, client: { ...thief.client, ca: now.client.ca } }, now)));
  }
  assert.ok(now.server.ca.includes(ofEtcd), "the clients of an etcd whose place was taken stay");
});

test("authorities in a token share its key, and still no master takes the clients of another", async (context) => {
  const folder = await freshFolder(context);
  const { key } = newAuthorityKey();
  writeFileSync(join(folder, "token"), key);
  // As a token, it signs a hash, which Node cannot, and gives r and s as they are.
  const signWith = `openssl pkeyutl -sign -inkey '${folder}/token' | openssl asn1parse -inform DER |
    sed -n 's/.*INTEGER *://p' | xargs printf %64s | tr ' ' 0 | basenc --base16 -d`;
  if (spawnSync("sh", ["-c", "openssl version && basenc --version"]).status !== 0)
    return context.skip("needs openssl and basenc");
  await assert.rejects(
    replaceAuthorities(folder, tokenAuthorityKey(newAuthorityKey().key, signWith)),
    /another key/,
  );
  await replaceAuthorities(folder, tokenAuthorityKey(key, signWith));
  await renewCertificates(folder);
  retireAuthorities(folder);
  assert.doesNotMatch(readFileSync(join(folder, "ca/clients-of-a.key"), "utf8"), /PRIVATE/);
  assert.ok(await connects(endsOf(folder), endsOf(folder)));
  assert.ok(!(await connects(endsOf(folder, "b/apiserver-client"), endsOf(folder))));
});

test("an authority under a passphrase is of no use without it, nor are those that come later", async (context) => {
  const folder = await freshFolder(context);
  const { key, cert } = await createAuthority("own", newAuthorityKey("secret"));
  writeFileSync(join(folder, "own.key"), key);
  writeFileSync(join(folder, "own.crt"), cert);
  assert.throws(() => readAuthority(folder, "own", () => "guess"), /own.key: the passphrase is wrong/);
  assert.match(readAuthority(folder, "own", () => "secret").another().key, /^-----BEGIN ENCRYPTED/);
});
