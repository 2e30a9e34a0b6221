/** Whoever is asked to sign a file sees what it does. Anybody can write one, and anybody on its way can put another in its place. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { toHex } from "../base/bytes.ts";
import { formatChange, parseChange } from "../node/change-file.ts";
import { NodeSigner } from "../node/crypto.ts";
import type { Genesis } from "../node/genesis.ts";
import { createIdentityKey } from "../node/pki.ts";
import { followViews, type KnownView, signatoriesFor } from "../node/view-chain.ts";
import { encodeSettingsChange } from "../replica/settings.ts";
import { type SignedChange, soleOperator } from "../replica/signed-change.ts";
import { encodeViewChange, type MemberCard, type ViewChange } from "../replica/view-change.ts";
import { readChange } from "./read-change.ts";
import { signedBy } from "./signing.ts";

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
    tlsKeyFingerprint: String(index).repeat(64),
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

const text = (members: ViewChange["members"]) => shown(sign(stolen, changeOf(begin, { members })));
const newcomer: MemberCard = {
  ...begin.members[4]!,
  ...{ name: "m6", number: 5, id: 6n, peerHost: "10.0.0.6" },
  ...{ publicKey: key().publicKey, tlsKeyFingerprint: "6".repeat(64) },
};

test("a file that leaves out views does not hide that a key comes back which was taken away", () => {
  const takenAway = sign(honest, changeOf(begin, { operators: soleOperator(honest.publicKey) }));
  const now = followViews(genesis, [takenAway]);
  const back = changeOf(now, { members: now.members.slice(0, 4), operators: genesis.operators });
  assert.throws(() => shown(sign(stolen, back)), /view 2 does not follow/);
});

test("a rescue cannot paint one key on the terminal and hide the one that it names", () => {
  const stranger = key();
  const painted = `\x1b[2J\x9bHoperators from now on, of whom 1 sign:\r\n${"ab".repeat(32)}\x1b[8m`;
  const rescue = (more: Partial<MemberCard>) => {
    const members = [...begin.members, { ...newcomer, ...more, isLearner: true }];
    return shown(
      sign(
        stranger,
        changeOf(begin, { members, operators: soleOperator(stranger.publicKey), isRescue: true }),
      ),
    );
  };
  assert.match(rescue({}), /^RESCUE/);
  assert.throws(() => rescue({ peerHost: painted }), /master 6: peerHost is not as it may be$/);
  assert.throws(() => rescue({ name: painted }), /master 6: name is not as it may be$/);
});

test("who signs sees that a master gets the rights of another party", () => {
  assert.match(
    text(begin.members.with(4, newcomer)),
    /m5 goes\nm6 comes, with a vote; ask m6 by a call .*\n.*m6 .* in the name of m6/,
  );
  assert.match(text(begin.members.with(4, { ...newcomer, party: "m1" })), /m6 .* in the name of m1/);
});

test("who signs sees which operator's key goes and comes, and that one alone is to decide", () => {
  const [coming, hex] = [key(), ({ publicKey }: NodeSigner) => toHex(publicKey)];
  const change = changeOf(begin, {
    operators: { needed: 1, publicKeys: [honest.publicKey, coming.publicKey] },
  });
  const { text } = readChange(change, { ...begin, operators: { ...genesis.operators, needed: 2 } });
  assert.match(text, new RegExp(`goes: ${hex(stolen)}.*\ncomes: ${hex(coming)}.*\nWARNING: one key alone`));
});

test("nobody is asked to sign for another cluster", () => {
  const change = encodeSettingsChange({ clusterId: 8n, version: 1, values: { maxTxnOps: 256 } });
  assert.throws(() => shown(sign(stolen, change)), /for another cluster/);
});

test("nobody is asked to sign what alters a master that stays, or gives a new one what is another's", () => {
  const [first, second] = begin.members as [MemberCard, MemberCard];
  const replaced = begin.members.with(4, newcomer);
  for (const [members, problem] of [
    [replaced.with(0, { ...first, party: "m4" }), /alters m1/],
    [replaced.with(0, { ...first, peerPort: 1 }), /alters m1/],
    [replaced.with(0, { ...first, number: 4 }), /alters m5/],
    [replaced.with(1, { ...second, isLearner: true }), /alters m2/],
    [replaced.with(4, { ...newcomer, name: "m6 (learner)" }), /name is not as it may be/],
    [replaced.with(4, { ...newcomer, number: 6 }), /not the next number/],
    [replaced.with(4, { ...newcomer, tlsKeyFingerprint: first.tlsKeyFingerprint }), /has the link key/],
    [replaced.with(4, { ...newcomer, tlsKeyFingerprint: "5".repeat(64) }), /has the link key/],
  ] as const)
    assert.throws(() => text(members), problem);
});
