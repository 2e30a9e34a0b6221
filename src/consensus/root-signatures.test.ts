import assert from "node:assert/strict";
import { test } from "node:test";
import { testMembership, testSigner, testVerifier } from "../replica/testing/cluster.ts";
import { CertificateChecker } from "./certificates.ts";
import { checkpointStatement } from "./statements.ts";

test("junk and repetitions among the signatures of a root count for nobody", () => {
  const membership = testMembership(4);
  const root = new Uint8Array(32);
  const by = (member: number) => ({
    member,
    signature: testSigner(member).sign(checkpointStatement(membership.digest, 8, root)),
  });
  const signatures = [by(0), by(0), { ...by(0), member: 1 }, by(2), { ...by(2), member: 200 }];
  const checker = new CertificateChecker(membership, testVerifier);
  const certificate = { cid: 8, root, signatures };
  assert.ok(checker.checkpointRoot(certificate));
  const { checked } = checker;
  const valid = checker.rootSignatures(certificate);
  assert.equal(checker.checked, checked, "none is checked again");
  assert.deepEqual(valid, [by(0), by(2)]);
});
