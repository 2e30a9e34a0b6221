/** Proofs are checked with the genesis alone, by the command that people run. */
import assert from "node:assert/strict";
import { execFile, spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { toHex } from "../base/bytes.ts";
import { againstQuorum, encodeEvidence } from "../consensus/evidence.ts";
import { checkpointStatement, successorStatement, writeStatement } from "../consensus/statements.ts";
import { startGateway } from "../gateway/testing/fixture.ts";
import { NodeHasher, NodeSigner } from "../node/crypto.ts";
import { parseGenesis, toMembership } from "../node/genesis.ts";
import { createIdentityKey } from "../node/pki.ts";
import { followViews, nextView } from "../node/view-chain.ts";
import type { ConvictionRecord } from "../replica/convictions.ts";
import { signatoriesOf, withSignature } from "../replica/signed-change.ts";
import { encodeViewChange } from "../replica/view-change.ts";

const KMMR = join(import.meta.dirname, "../../bin/kmmr.js");

function kmmr(...args: string[]) {
  const { status, stdout, stderr } = spawnSync(process.execPath, [KMMR, ...args], { encoding: "utf8" });
  return { status, stdout, stderr };
}

test("kmmr evidence verify tells a proof from a slander, without any master", () => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-evidence-"));
  try {
    const out = join(folder, "cluster");
    assert.equal(kmmr("init", "--masters", "a,b,c,d", "--out", out).status, 0);
    const genesis = join(out, "a", "genesis.json");
    const membership = toMembership(parseGenesis(readFileSync(genesis, "utf8")), new NodeHasher());
    const evidence = (signer: string) => {
      const key = new NodeSigner(readFileSync(join(out, signer, "identity.key"), "utf8"));
      const vote = (value: number) => {
        const digest = new Uint8Array(32).fill(value);
        const statement = writeStatement(membership.digest, 1, 7, digest).slice();
        return { statement, signature: key.sign(statement) };
      };
      return toHex(encodeEvidence({ member: 1, first: vote(1), second: vote(2) }));
    };
    const verify = (hex: string) => {
      const proof = { master: "b", what: "?", at: "?", by: "a", evidence: hex };
      writeFileSync(join(folder, "proofs.json"), JSON.stringify({ caught: [proof] }));
      return kmmr("evidence", "verify", join(folder, "proofs.json"), "--genesis", genesis);
    };
    const proven = verify(evidence("b"));
    assert.equal(proven.stdout, "proven: b voted for two values in instance 7, regency 1\n");
    assert.equal(proven.status, 0);
    const slander = verify(evidence("a"));
    assert.match(slander.stdout, /^no proof: it has not signed what/);
    assert.equal(slander.status, 1);
    assert.equal(verify("00").status, 1);
    // What a liar has added to the list does not make the file unreadable.
    const caught = [...new Array(5_000).fill(""), evidence("b")].map((hex) => ({
      master: "b",
      what: "?",
      at: "?",
      by: "a",
      evidence: hex,
    }));
    writeFileSync(join(folder, "mixed.json"), JSON.stringify({ caught }));
    const mixed = kmmr("evidence", "verify", join(folder, "mixed.json"), "--genesis", genesis);
    assert.match(mixed.stdout, /^(no proof: .*\n){5000}proven: b voted/, mixed.stderr);
    const [odd, ...quorum] = ["a", "b", "c", "d"].map((name, member) => {
      const key = new NodeSigner(readFileSync(join(out, name, "identity.key"), "utf8"));
      const statement = checkpointStatement(
        membership.digest,
        32,
        new Uint8Array(32).fill(Math.sign(member)),
      ).slice();
      return { member, statement, signature: key.sign(statement) };
    });
    const dissent = verify(toHex(encodeEvidence(againstQuorum(odd!, quorum))));
    assert.equal(dissent.stdout, "proven: a signed another state after instance 32 than a quorum\n");

    writeFileSync(join(folder, "other.json"), "{}");
    const wrong = kmmr("evidence", "verify", join(folder, "other.json"), "--genesis", genesis);
    assert.equal(wrong.status, 2);
    assert.match(wrong.stderr, /other\.json: not what `kmmr evidence list --output json` prints/);
    assert.equal(kmmr("evidence", "verify", join(folder, "none"), "--genesis", genesis).status, 2);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
});

test("kmmr evidence verify follows the views to a master that came later", (context) => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-evidence-"));
  context.after(() => rmSync(folder, { recursive: true }));
  const out = join(folder, "cluster");
  assert.equal(kmmr("init", "--masters", "a,b,c,d", "--out", out).status, 0);
  const keyOf = (...path: string[]) => new NodeSigner(readFileSync(join(out, ...path), "utf8"));
  const genesis = join(out, "a", "genesis.json");
  const first = followViews(parseGenesis(readFileSync(genesis, "utf8")), []);
  // In place of d, so that the place alone would name the wrong one.
  const key = new NodeSigner(createIdentityKey().key);
  const card = { ...first.members[3]!, number: 4, name: "e", id: 5n, publicKey: key.publicKey };
  const { clusterId, digest: previous } = first.membership;
  const { operators } = first;
  const members = first.members.with(3, card);
  const change = encodeViewChange({ clusterId, viewId: 2, previous, operators, members });
  const unsigned = { change, signature: new Uint8Array(0) };
  const byOperator = keyOf("operator", "operator.key").sign(change);
  const signed = withSignature(signatoriesOf(operators, operators), unsigned, 0, byOperator);
  const { digest } = nextView(first, signed).membership;
  const witnesses = ["a", "b"].map((name, member) => ({
    member,
    signature: toHex(keyOf(name, "identity.key").sign(successorStatement(previous, digest))),
  }));
  const view = { change: toHex(change), signature: toHex(signed.signature), witnesses };
  const vote = (value: number) => {
    const statement = writeStatement(digest, 1, 7, new Uint8Array(32).fill(value)).slice();
    return { statement, signature: key.sign(statement) };
  };
  const evidence = toHex(encodeEvidence({ member: 3, first: vote(1), second: vote(2) }));
  const verify = (views: readonly (typeof view)[]) => {
    const caught = [{ master: "e", what: "?", at: "?", by: "a", evidence }];
    writeFileSync(join(folder, "proofs.json"), JSON.stringify({ caught, views }));
    const { status, stdout, stderr } = kmmr(
      "evidence",
      "verify",
      join(folder, "proofs.json"),
      "--genesis",
      genesis,
    );
    return `${status} ${stdout}${stderr}`;
  };
  assert.equal(verify([view]), "0 proven: e voted for two values in instance 7, regency 1\n");
  assert.equal(verify([]), "1 no proof: of another cluster\n");
  assert.match(
    verify([{ ...view, witnesses: witnesses.slice(1) }]),
    /^[12] .*no proof: view 2 is not proven/,
  );
});

test("kmmr evidence show prints what one master signed, and fails where there is no proof", async (context) => {
  const { port, backend } = await startGateway(context);
  const vote = (value: number) => ({
    statement: writeStatement(new Uint8Array(32), 1, 7, new Uint8Array(32).fill(value)).slice(),
    signature: new Uint8Array(64).fill(value),
  });
  const [first, second] = [vote(1), vote(2)];
  backend.nameOf = (member?: number) => `m${member}`;
  for (const member of [1, 2]) {
    const record = { member, what: "voted twice", atMs: 1_000, by: 0, evidence: { member, first, second } };
    backend.convictions.push(record as ConvictionRecord);
  }
  const show = (master: string) =>
    promisify(execFile)(process.execPath, [
      KMMR,
      "evidence",
      "show",
      master,
      "--endpoints",
      `http://127.0.0.1:${port}`,
    ]);
  assert.deepEqual((await show("m2")).stdout.trimEnd().split("\n"), [
    "1970-01-01T00:00:01.000Z  m2 voted twice; found by m0. It signed both of these:",
    ...[first, second].flatMap(({ statement, signature }) => [
      `  statement ${toHex(statement)}`,
      `  signature ${toHex(signature)}`,
    ]),
  ]);
  await assert.rejects(show("m3"), { code: 1, stderr: /there is no proof against m3/ });
});

test("kmmr evidence list does not take the word of a liar that is named first", async (context) => {
  const gateways = [await startGateway(context), await startGateway(context), await startGateway(context)];
  const signed = { statement: new Uint8Array(8), signature: new Uint8Array(64) };
  for (const [index, { backend }] of gateways.entries()) {
    backend.nameOf = (member?: number) => `m${member}`;
    const member = index === 0 ? 2 : 1;
    const evidence = { member, first: signed, second: signed };
    backend.convictions.push({
      member,
      what: "voted twice",
      atMs: 1_000,
      by: 0,
      evidence,
    } as ConvictionRecord);
  }
  const endpoints = gateways.map(({ port }) => `http://127.0.0.1:${port}`);
  const list = [KMMR, "evidence", "list", "--endpoints", endpoints.join(",")];
  const { stdout, stderr } = await promisify(execFile)(process.execPath, list);
  assert.match(stdout, /m1 +voted twice/);
  assert.doesNotMatch(stdout, /m2/);
  assert.ok(stderr.includes(`NOT CONFIRMED: only ${endpoints[0]} says that m2 was caught`), stderr);
});
