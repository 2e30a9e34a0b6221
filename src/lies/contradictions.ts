/** Lies that convict the liar: two signed statements about one thing. */
import { equalBytes, toHex } from "../base/bytes.ts";
import { type Bundle, decodeBundle } from "../consensus/bundle.ts";
import type { Message } from "../consensus/messages.ts";
import { acceptStatement, decidedStatement, writeStatement } from "../consensus/statements.ts";
import { type BundleReference, decodeValue, type Value } from "../consensus/value.ts";
import { encodeOperation } from "../store/operation.ts";
import { type Bend, forgedBundle, isMisled, type LiarSelf, type Lie, otherProposal, spoilt } from "./lie.ts";

/** What the liar writes once a second, so that there is something to lie about: `replicas` is "3", or so it tells some. */
const LIARS_KEY = "demo/replicas";

export function replicas(count: string): Uint8Array {
  const value = Uint8Array.from(count, (digit) => digit.charCodeAt(0));
  const put = { key: LIARS_KEY, value, lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
  return encodeOperation({ type: "put", put });
}

const THREE = replicas("3");
const NONE = replicas("0");

/** Sends one master "replicas: 0" where the others get "replicas: 3", in a bundle that looks like the same one. */
function otherBundle(liar: LiarSelf, bundle: Bundle, to: number, leader: number | undefined) {
  const isTold = (operation: Uint8Array) => equalBytes(operation, THREE);
  if (bundle.origin !== liar.self || !bundle.operations.some(isTold)) return undefined;
  const misled = isMisled(liar, to, leader);
  liar.onTold?.(to, `"replicas: ${misled ? 0 : 3}"`);
  if (!misled) return undefined;
  const operations = bundle.operations.map((operation) => (isTold(operation) ? NONE : operation));
  return forgedBundle(liar, { ...bundle, operations });
}

export const twoStories: Lie = {
  about: 'writes "replicas: 3", and tells one master "replicas: 0"; it signs both',
  make(liar) {
    const { membership, hasher } = liar;
    return (message, to, leader) => {
      if (message.type !== "bundle") return undefined;
      const other = otherBundle(liar, decodeBundle(hasher, membership.digest, message.bundle), to, leader);
      return other && [other];
    };
  },
};

/** Bundles whose second story the liar remembers until it proposes them. */
const REMEMBERED_MAX = 64;

export const twoProposals: Lie = {
  about: 'tells some "replicas: 3" and another "replicas: 0", and proposes both when it leads; it signs all',
  needs: "lead",
  make(liar) {
    const { membership, self, hasher } = liar;
    /** Digest of the second story by that of the first. */
    const others = new Map<string, Uint8Array>();
    return (message, to, leader) => {
      if (message.type === "bundle") {
        const bundle = decodeBundle(hasher, membership.digest, message.bundle);
        const other = otherBundle(liar, bundle, to, leader);
        if (other === undefined) return undefined;
        others.set(toHex(bundle.digest), decodeBundle(hasher, membership.digest, other.bundle).digest);
        for (const first of others.keys()) if (others.size > REMEMBERED_MAX) others.delete(first);
        return [other];
      }
      if (message.type !== "propose" || leader !== self || !isMisled(liar, to, leader)) return undefined;
      const told = ({ digest }: BundleReference) => others.get(toHex(digest));
      if (!decodeValue(message.value).bundles.some(told)) return undefined;
      const second = (value: Value) => ({
        bundles: value.bundles.map((bundle) => ({ ...bundle, digest: told(bundle) ?? bundle.digest })),
      });
      return [otherProposal(liar, message, second)];
    };
  },
};

export const twoVotes: Lie = {
  about: "votes for what the leader proposes, and towards one master for something else, too",
  make(liar) {
    const { membership, signer } = liar;
    return (message, to, leader) => {
      if (message.type !== "write" || !isMisled(liar, to, leader)) return undefined;
      const { regency, cid, logged } = message;
      const digest = spoilt(message.digest);
      const signature = signer.sign(writeStatement(membership.digest, regency, cid, digest, logged));
      return [message, { ...message, digest, signature }];
    };
  },
};

/** Without a word on what it has executed. */
const UNSAID = { executedCid: 0, executionHash: new Uint8Array(32) };

/** Says something of two values with each of its votes, towards one master. */
function ofTwoValues(
  about: string,
  say: (liar: LiarSelf, vote: Extract<Message, { type: "write" }>, digest: Uint8Array) => Message,
): Lie {
  const make = (liar: LiarSelf): Bend => {
    return (message, to, leader) => {
      if (message.type !== "write" || !isMisled(liar, to, leader)) return undefined;
      const digests = [message.digest, spoilt(message.digest)];
      return [...digests.map((digest) => say(liar, message, digest)), message];
    };
  };
  return { about, make };
}

export const twoAccepts: Lie = ofTwoValues(
  "accepts two values for one position, towards one master",
  ({ membership, signer }, { regency, cid }, digest) => {
    const statement = acceptStatement(membership.digest, regency, cid, digest, 0, UNSAID.executionHash);
    return { type: "accept", regency, cid, digest, signature: signer.sign(statement), ...UNSAID };
  },
);

export const twoDecisions: Lie = ofTwoValues(
  "names two decisions of one position, towards one master",
  ({ membership, signer }, { cid }, digest) => {
    const statement = decidedStatement(membership.digest, cid, digest, 0, UNSAID.executionHash);
    return { type: "decided", cid, digest, signature: signer.sign(statement), ...UNSAID };
  },
);
