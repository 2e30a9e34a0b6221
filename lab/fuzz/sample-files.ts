/** Right files of one cluster, for files.ts to damage. Its keys are the same in every run, so that a seed gives the same inputs. */
import { createPrivateKey } from "node:crypto";
import { checkpointStatement, successorStatement } from "../../src/consensus/statements.ts";
import { BACKUP_HEAD, type BackupProof, encodeProof, rootOf } from "../../src/node/backup/backup-file.ts";
import { type Card, genesisOf } from "../../src/node/cards.ts";
import { NodeHasher, NodeSigner } from "../../src/node/crypto.ts";
import { formatGenesis, type Genesis } from "../../src/node/genesis.ts";
import { encodeRecovery } from "../../src/node/recovery-order.ts";
import { followViews, type KnownView, signatoriesFor } from "../../src/node/view-chain.ts";
import { encodeCertified } from "../../src/replica/checkpoint-proof.ts";
import { encodeExecutionChoice } from "../../src/replica/execution-choice.ts";
import { encodeSettingsChange } from "../../src/replica/settings.ts";
import { indexOfKey, type SignedChange, withSignature } from "../../src/replica/signed-change.ts";
import { encodeViewChange, type MemberCard } from "../../src/replica/view-change.ts";
import { encodeMisc, leafOf } from "../../src/store/state-tree.ts";

/** What stands before the 32 bytes of an Ed25519 key in DER (RFC 8410). */
const PKCS8_HEAD = Buffer.from("302e020100300506032b657004220420", "hex");

function signerOf(number: number): NodeSigner {
  const key = Buffer.concat([PKCS8_HEAD, Buffer.alloc(32, number)]);
  return new NodeSigner(createPrivateKey({ key, format: "der", type: "pkcs8" }));
}

const masters = [1, 2, 3, 4].map(signerOf);
const operators = [11, 12, 13, 14].map(signerOf);

export const CARDS: readonly Card[] = masters.map(({ publicKey }, i) => ({
  name: `m${i}`,
  party: `party${i}`,
  id: BigInt(i + 1),
  publicKey,
  peerHost: `10.0.0.${i}`,
  peerPort: 2380,
  tlsKeyFingerprint: `a${i}`.repeat(32),
  clientUrls: [`https://10.0.0.${i}:2379`],
  operatorPublicKey: operators[i]!.publicKey,
}));

/** One operator is enough in it. */
export const GENESIS: Genesis = genesisOf(CARDS, { needed: 1, quotaBytes: 2 ** 30, clockBoundMs: 1500 });

function signedIn(view: KnownView, change: Uint8Array): SignedChange {
  const signatories = signatoriesFor(view, change);
  // Damage may have made it a rescue, which masters sign.
  const signer = [...operators, ...masters].find(
    ({ publicKey }) => indexOfKey(signatories.publicKeys, publicKey) >= 0,
  )!;
  const place = indexOfKey(signatories.publicKeys, signer.publicKey);
  return withSignature(signatories, { change, signature: new Uint8Array(0) }, place, signer.sign(change));
}

function changeOf(view: KnownView, members: readonly MemberCard[], needed = 1): Uint8Array {
  const { clusterId, viewId, digest: previous } = view.membership;
  return encodeViewChange({
    clusterId,
    viewId: viewId + 1,
    previous,
    operators: { ...view.operators, needed },
    members,
  });
}

const first = followViews(GENESIS, []);
/** Those that lead from the genesis to the view of all that follows. */
export const VIEWS: readonly SignedChange[] = [signedIn(first, changeOf(first, first.members))];
const current = followViews(GENESIS, VIEWS);

/** With the signature of one operator. */
export function signed(change: Uint8Array): SignedChange {
  return signedIn(current, change);
}

const { clusterId } = GENESIS;
const hash = new Uint8Array(32).fill(7);
const learner: MemberCard = {
  ...current.members[0]!,
  ...{ number: 4, name: "m4", id: 5n, publicKey: signerOf(5).publicKey, isLearner: true },
  ...{ peerHost: "10.0.0.4", tlsKeyFingerprint: "a4".repeat(32) },
};

/** One of each kind. */
export const CHANGES: readonly Uint8Array[] = [
  changeOf(current, [...current.members, learner]),
  changeOf(current, current.members, 2),
  encodeSettingsChange({ clusterId, version: 1, values: { quotaBytes: 2 ** 31 } }),
  encodeExecutionChoice({ clusterId, cid: 8, executionHash: hash }),
  encodeRecovery({
    clusterId,
    revision: 7,
    quotaBytes: 2 ** 30,
    nonce: 1n,
    genesisHash: hash,
    stateHash: hash,
  }),
];

/** Of the backup; what is in them counts only once their hashes are right. */
export const CHUNKS: readonly Buffer[] = [Buffer.alloc(50), Buffer.alloc(50)];
/** The backup up to its proof. */
export const BODY: Buffer = Buffer.concat([BACKUP_HEAD, ...CHUNKS]);

const chunks = CHUNKS.map((chunk, i) => ({
  ...leafOf(new NodeHasher(), i, chunk),
  offsetBytes: BACKUP_HEAD.length + i * chunk.length,
}));
const misc = encodeMisc({
  revision: 7,
  compactRevision: 0,
  timeMs: 1_700_000_000_000,
  resumedAtMs: 0,
  rowCount: 0,
  extra: hash,
});
const root = rootOf(misc, chunks);
const signaturesOf = (statement: Uint8Array) =>
  masters.slice(0, 2).map((master, member) => ({ member, signature: master.sign(statement) }));
const { digest } = current.membership;

export const PROOF: BackupProof = {
  genesis: formatGenesis(GENESIS),
  views: [{ ...VIEWS[0]!, witnesses: signaturesOf(successorStatement(first.membership.digest, digest)) }],
  certificate: encodeCertified({
    certificate: { cid: 8, root, signatures: signaturesOf(checkpointStatement(digest, 8, root)) },
    decision: { cid: 8, regency: 1, digest: hash, accepts: [] },
  }),
  misc,
  chunks,
};
export const BACKUP: Buffer = Buffer.concat([BODY, encodeProof(PROOF, BODY.length)]);

/** A pair of keys that guards nothing. */
export const AGE_SECRET = "AGE-SECRET-KEY-1VQQWSRKVDL87GYEGH052549ERJRAHDEE3EY2A0P6LASDFVJK4EGQLWMZTP";
export const AGE_RECIPIENT = "age1v42dmqr9s2w33a5tcezuz7wh755fjnxha0p5mms93rfa0fqf5sfs2y792e";
