/** Whoever is asked to sign a file sees what it does. Anybody can write one, and anybody on its way can put another in its place. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { formatChange, parseChange } from "../node/change-file.ts";
import { NodeSigner } from "../node/crypto.ts";
import type { Genesis } from "../node/genesis.ts";
import { createIdentityKey } from "../node/pki.ts";
import { followViews, type KnownView, signatoriesFor } from "../node/view-chain.ts";
import { type SignedChange, soleOperator } from "../replica/signed-change.ts";
import { encodeViewChange, type ViewChange } from "../replica/view-change.ts";
import { readChange, signedBy } from "./signing.ts";

const key = () => new NodeSigner(createIdentityKey().key);
const [stolen, honest] = [key(), key()];
const genesis: Genesis = {
  clusterId: 7n,
  operators: { needed: 1, publicKeys: [stolen.publicKey, honest.publicKey] },
  members: [1, 2, 3, 4, 5].map((index) => ({
    name: `m${index}`,
    id: BigInt(index),
    publicKey: key().publicKey,
    peerHost: `10.0.0.${index}`,
    peerPort: 2380,
    tlsKeyFingerprint: "ab".repeat(32),
    clientUrls: [],
  })),
};
const begin = followViews(genesis, []);

function changeOf({ membership, members, operators }: KnownView, next: Partial<ViewChange>): Uint8Array {
  const { clusterId, viewId, digest: previous } = membership;
  return encodeViewChange({ clusterId, viewId: viewId + 1, previous, members, operators, ...next });
}

const sign = (signer: NodeSigner, change: Uint8Array) =>
  signedBy(signer, signatoriesFor(begin, change), { change });

function shown(signed: SignedChange): string {
  const { current } = parseChange(formatChange(signed, "", []), genesis, true);
  const { text, says } = readChange(signed.change, current);
  return text + says;
}

test("a file that leaves out views does not hide that a key comes back which was taken away", () => {
  const takenAway = sign(honest, changeOf(begin, { operators: soleOperator(honest.publicKey) }));
  const now = followViews(genesis, [takenAway]);
  const back = changeOf(now, { members: now.members.slice(0, 4), operators: genesis.operators });
  assert.throws(() => shown(sign(stolen, back)), /view 2 does not follow/);
});

test("a rescue cannot paint one key on the terminal and hide the one that it names", () => {
  const stranger = key();
  const painted = `\x1b[2J\x9bHoperators from now on, of whom 1 sign:\r\n${"ab".repeat(32)}\x1b[8m`;
  const members = [
    ...begin.members,
    { ...begin.members[0]!, name: painted, peerHost: painted, isLearner: true },
  ];
  const rescue = changeOf(begin, { members, operators: soleOperator(stranger.publicKey), isRescue: true });
  assert.doesNotMatch(shown(sign(stranger, rescue)), /[^\n -~]|^abab/m);
});

test("who signs sees that a master gets the rights of another party", () => {
  const text = (members: ViewChange["members"]) => shown(sign(stolen, changeOf(begin, { members })));
  const card = { ...begin.members[4]!, name: "m6", number: 5, id: 6n, publicKey: key().publicKey };
  assert.match(text(begin.members.with(4, card)), /m6 .* in the name of m6/);
  assert.match(text(begin.members.with(4, { ...card, party: "m1" })), /m6 .* in the name of m1/);
  const taken = begin.members.map((member) => ({ ...member, party: "m5" }));
  assert.match(text(taken), /m1 .* in the name of m5/);
});

test("who signs sees that a master is named like a party that has left", () => {
  const members = genesis.members.with(0, { ...genesis.members[0]!, party: "west" });
  const first = followViews({ ...genesis, members }, []);
  const second = { ...first, members: first.members.slice(1) };
  const card = { ...begin.members[4]!, name: "west", number: 5, id: 6n, publicKey: key().publicKey };
  const change = changeOf(second, { members: second.members.with(3, card) });
  assert.match(readChange(change, second).text, /in the name of west/);
});
