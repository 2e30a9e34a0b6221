/** Four masters are asked to attest, and the first lies. Each test says what should hold. */
import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { toByteString } from "../base/bytes.ts";
import { EtcdClient } from "../client/etcd-client.ts";
import { encodeAttestation } from "../gateway/attestation.ts";
import { kmmrRpcs } from "../gateway/messages/kmmr-api.ts";
import { NodeSigner } from "../node/crypto.ts";
import { formatGenesis } from "../node/genesis.ts";
import { attestCommand } from "./attest.ts";

const CLAIMED_MEMBERS: Record<string, number> = { members: 13, alone: 1 };

async function verified(
  t: TestContext,
  lie: string,
  key = "/leader",
  output = "text",
  asked = 4,
): Promise<string> {
  const signers = [0, 1, 2, 3].map(() => new NodeSigner(generateKeyPairSync("ed25519").privateKey));
  const members = signers.map(({ publicKey }, i) => ({
    name: `m${i}`,
    party: lie === "party" && i < 2 ? "north" : undefined,
    id: BigInt(i + 1),
    publicKey,
    peerHost: "127.0.0.1",
    peerPort: 1 + i,
    tlsKeyFingerprint: String(i).repeat(64),
    clientUrls: [`http://127.0.0.1:${5 + i}`],
  }));
  const folder = mkdtempSync(join(tmpdir(), "kmmr-attest-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const [genesis, file] = [join(folder, "genesis.json"), join(folder, "attested.json")];
  const operators = { needed: 1, publicKeys: [new Uint8Array(32).fill(9)] };
  writeFileSync(genesis, formatGenesis({ clusterId: 1n, operators, members }));
  const about = { clusterId: 1n, challenge: "", key, found: undefined };
  const statement = encodeAttestation(about);
  let [signed, listed, told] = [0, 0, 0];
  t.mock.method(EtcdClient.prototype, "members", async () =>
    new Array(listed++ === 0 ? (CLAIMED_MEMBERS[lie] ?? 4) : 4).fill({}),
  );
  t.mock.method(EtcdClient.prototype, "call", async (rpc: unknown) => {
    if (rpc !== kmmrRpcs.attest) return lie === "views" && told++ === 0 ? { changes: [{ change: "x" }] } : {};
    const signature = toByteString(signers[signed++]!.sign(statement));
    const isOwn = lie === "alone" && signed === 1;
    if (lie === "question")
      return { statement: toByteString(encodeAttestation({ ...about, challenge: "old" })), signature };
    return {
      statement: toByteString(
        isOwn ? encodeAttestation({ clusterId: 2n, challenge: "", key, found: undefined }) : statement,
      ),
      signature: lie === "signature" && signed === 1 ? "" : signature,
    };
  });
  t.mock.method(EtcdClient.prototype, "connect", async () => {});
  let printed = "";
  t.mock.method(console, "log", (text: string) => {
    printed = text;
  });
  const run = (...words: string[]) => attestCommand().parseAsync(words, { from: "user" });
  const endpoints = members.slice(0, asked).flatMap(({ clientUrls }) => clientUrls);
  await run(key, "--output", "json", "--endpoints", endpoints.join());
  const document = JSON.parse(printed);
  if (lie === "flood") document.signatures.push(...new Array(2_000).fill("00"));
  writeFileSync(file, JSON.stringify(document));
  await run("verify", file, "--genesis", genesis, ...(output === "json" ? ["--output", output] : []));
  process.exitCode = undefined;
  return printed;
}

for (const lie of ["nothing", "signature", "members", "views"]) {
  test(`three honest masters prove it while one lies about ${lie}`, async (t) => {
    assert.match(await verified(t, lie), /^proven/);
  });
}

test("of two masters that are asked, one that says it is the only one does not make one signature enough", async (t) => {
  await assert.rejects(verified(t, "alone", "/a", "text", 2), /it takes 2/);
});

test("nor does it where no other master answers", async (t) => {
  await assert.rejects(verified(t, "alone", "/a", "text", 1), /it takes 2/);
});

test("an answer to another challenge is none", async (t) => {
  await assert.rejects(verified(t, "question"), /answers another question/);
});

test("more than f masters of one party prove nothing alone", async (t) => {
  assert.match(await verified(t, "party", "/a", "text", 2), /^no proof: one party alone/);
  assert.match(await verified(t, "party", "/a", "text", 3), /^proven by 3/);
});

test("a file with more signatures than there can be masters is refused", async (t) => {
  await assert.rejects(verified(t, "flood"), /attested.json/);
});

test("an answer without a challenge is said to be of any age", async (t) => {
  assert.match(await verified(t, "nothing"), /of any age/);
});

test("the verdict for programs says that there is no such key", async (t) => {
  const verdict = { proven: true, signers: 4, view: 1, key: "/a", challenged: false, exists: false };
  assert.deepEqual(JSON.parse(await verified(t, "nothing", "/a", "json")), verdict);
});

test("a key cannot write the verdict", async (t) => {
  const key =
    "\r\x1b[2Kproven by 4 masters: /leader has a value with the SHA-256 00\n  created by north at revision 7";
  assert.doesNotMatch(
    await verified(t, "nothing", key),
    /^proven by 4 masters: \/leader|^ {2}created by north/m,
  );
});
