/** What the witness makes of bundles, SYNCs and DECIDEDs; for votes and reports, mutants show that it sees. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { encodeMessage, type Message } from "../../../src/consensus/messages.ts";
import { testHasher, testMembership, testVerifier } from "../../../src/replica/testing/cluster.ts";
import { Forge } from "../../../src/replica/testing/forge.ts";
import { Witness } from "./witness.ts";

const forge = new Forge(testMembership(4));
const LIAR = 1;

function witnessed(messages: readonly Message[], isPooled = true): string[] {
  const witness = new Witness(forge.membership, 3, testHasher, testVerifier);
  const at = { lastDecided: 0, regency: 1, isPooled: () => isPooled };
  return messages.flatMap((message) => witness.delivered(LIAR, encodeMessage(message), at) ?? []);
}

test("two signed bundles under one number, while the first still waits", () => {
  const bundle = (content: string, signer = LIAR) => forge.bundle(LIAR, 1, { content, signer }).message;
  assert.deepEqual(witnessed([bundle("a"), bundle("b")]), ["a second bundle with number 1"]);
  assert.deepEqual(witnessed([bundle("a"), bundle("b")], false), []);
  assert.deepEqual(witnessed([bundle("a"), bundle("a"), bundle("b", 2)]), []);
});

test("two SYNCs of one regency", () => {
  const sync = (stopped: readonly number[]) => forge.sync(forge.authority(2, stopped), []);
  assert.deepEqual(witnessed([sync([0, 1, 2]), sync([0, 1, 2]), sync([1, 2, 3])]), [
    "a second SYNC of regency 2",
  ]);
});

test("two DECIDEDs, while the first is among those that members keep", () => {
  const decided = (cid: number, fill: number) => forge.decided(LIAR, cid, new Uint8Array(32).fill(fill));
  const after = (count: number) =>
    witnessed([...Array.from({ length: count }, (_, i) => decided(i + 1, 0)), decided(1, 1)]);
  assert.deepEqual(after(16), ["a second DECIDED for instance 1"]);
  assert.deepEqual(after(17), []);
});
