import assert from "node:assert/strict";
import { test } from "node:test";
import { Writer } from "../base/codec.ts";
import { stopStatement, writeStatement } from "../consensus/statements.ts";
import { encodeAttestation } from "../gateway/attestation.ts";
import { TOKEN_DOMAIN } from "../gateway/auth/tokens.ts";
import { TestCluster, testSigner, testVerifier } from "../replica/testing/cluster.ts";
import { doorSignatures } from "./door-signatures.ts";

test("the door signs tokens and attestations with the master's key, and nothing else", () => {
  const { nodes, membership } = new TestCluster(4);
  const signatures = doorSignatures(nodes[0]!.succession, 0, testSigner(0), testVerifier);
  const beginningWith = (domain: string) => new Writer().byteString(domain).i64(1n).finish();
  const attestation = encodeAttestation({ clusterId: 1n, challenge: "", key: "a", found: undefined });
  for (const own of [beginningWith(TOKEN_DOMAIN), attestation]) {
    assert.ok(signatures.isSigned(1n, own, signatures.sign(own)));
  }
  for (const other of [
    writeStatement(membership.digest, 1, 1, new Uint8Array(32)).slice(),
    stopStatement(membership.digest, 2, 0).slice(),
    beginningWith(`${TOKEN_DOMAIN}0`),
    new Uint8Array(0),
  ]) {
    assert.throws(() => signatures.sign(other), /tokens and attestations only/);
  }
});
