/** What a member keeps for long takes the memory that is counted for it, whatever else it was sent or had to answer. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { testHasher, testMembership, testVerifier } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import { decodeBundle } from "./bundle.ts";
import { BundlePool } from "./bundle-pool.ts";
import { CertificateChecker } from "./certificates.ts";
import { DecisionHistory } from "./decision-history.ts";
import { decodeMessage, encodeMessage } from "./messages.ts";
import { OriginTable } from "./origin-table.ts";
import { PastBodies } from "./past-bodies.ts";

const membership = testMembership(4);
const forge = new Forge(membership);

/** As among other messages. */
function inLargeArray(bytes: Uint8Array): Uint8Array {
  const large = new Uint8Array(65_536);
  large.set(bytes);
  return large.subarray(0, bytes.length);
}

test("a bundle that was received keeps no other message in memory", () => {
  const message = decodeMessage(inLargeArray(encodeMessage(forge.bundle(3, 1).message)));
  assert.ok(message.type === "bundle");
  assert.equal(message.bundle.buffer.byteLength, message.bundle.length);
});

test("a decision keeps nothing in memory but its own value and bodies", () => {
  const history = new DecisionHistory(
    membership,
    new CertificateChecker(membership, testVerifier),
    new PastBodies(undefined, 0),
    () => {},
  );
  const bundle = forge.bundle(0, 1);
  const { value, digest, encoded } = forge.value([bundle]);
  history.add(
    {
      cid: value.cid,
      regency: 1,
      digest,
      encodedValue: inLargeArray(encoded),
      value,
      bundles: [decodeBundle(testHasher, membership.digest, inLargeArray(bundle.encoded))],
      accepts: [],
      claim: undefined,
      loggedIn: 0,
      certificate: undefined,
    },
    1,
  );
  const { encodedValue, bodies } = history.get(value.cid)!;
  assert.deepEqual([encodedValue, ...bodies!], [encoded, bundle.encoded]);
  for (const kept of [encodedValue, ...bodies!]) assert.equal(kept.buffer.byteLength, kept.length);
});

test("the pool counts what each operation takes in memory, also one without bytes, and gives it back", () => {
  const pool = new BundlePool(4, new OriginTable(4), 1 << 20);
  const operations = new Array<Uint8Array>(256).fill(new Uint8Array(0));
  const bundles = Array.from({ length: 100 }, (_, i) =>
    decodeBundle(testHasher, membership.digest, forge.bundle(3, i + 2, { operations }).encoded),
  );
  for (let round = 0; round < 2; round++) {
    assert.equal(bundles.filter((bundle) => pool.add(bundle, 0)).length, 30);
    pool.keepOnly(3, () => false);
  }
});
