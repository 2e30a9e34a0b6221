/** Schemes of members that do not lead: whom an origin gives its bundles, and what is in them. */
import { decodeBundle } from "../../../src/consensus/bundle.ts";
import type { MemberIndex } from "../../../src/replica/contract.ts";
import type { ForgedBundle } from "../../../src/replica/testing/forge.ts";
import { byzantineMark } from "../checkers/validity.ts";
import type { Ring, Scheme } from "./scheme.ts";

/** Later than any that a simulated member's own process has. */
const INCARNATION_FIRST = 1_000;

function bundle(
  ring: Ring,
  origin: MemberIndex,
  incarnation: number,
  seq: number,
  text: string,
): ForgedBundle {
  return ring.forge.bundle(origin, seq, { incarnation, content: `${byzantineMark(origin)}${text}|` });
}

/** Each member gets another first bundle of a new incarnation, with a signature that is none, every few seconds. */
export function unsignedBundles(ring: Ring): Scheme {
  const intervalMs = 4_000;
  let incarnation = INCARNATION_FIRST;
  return {
    // Whoever asks for one of them makes others look at theirs.
    bend: (_, { message }) => (["bundle", "bundleRequest"].includes(message.type) ? [] : undefined),
    act() {
      if (ring.nowMs < (incarnation - INCARNATION_FIRST) * intervalMs) return;
      incarnation++;
      for (const liar of ring.liars) {
        for (const to of ring.correct) {
          const { encoded } = bundle(ring, liar, incarnation, 1, `${incarnation}.${to}`);
          encoded[encoded.length - 1]! ^= 1;
          ring.tell(liar, to, { type: "bundle", bundle: encoded });
        }
      }
    },
  };
}

/** Each correct leader misses two bundles in a row that all others have, and that therefore seem to wait for it. */
export function hiddenBundles(ring: Ring): Scheme {
  const seqs = new Map<MemberIndex, number>();
  let regency = 0;
  return {
    act() {
      const { leader, standings } = ring;
      const settled = [...standings.values()].every((standing) => standing.regency === ring.regency);
      if (!settled || regency === ring.regency || ring.liars.includes(leader)) return;
      regency = ring.regency;
      for (const liar of ring.liars) {
        for (let i = 0; i < 2; i++) {
          const seq = (seqs.get(liar) ?? 0) + 1;
          seqs.set(liar, seq);
          const { message } = bundle(ring, liar, INCARNATION_FIRST, seq, `${seq}`);
          for (const to of ring.correct) if (to !== leader) ring.tell(liar, to, message);
        }
      }
    },
  };
}

/** The leader alone gets the liars' bundles: all others have to ask for what it proposes, instance after instance. */
export function bundlesToLeader(ring: Ring): Scheme {
  return {
    bend: (_, { to, message }) => (message.type === "bundle" && to !== ring.leader ? [] : undefined),
  };
}

/** They ask everybody, again and again, for the newest bundles of the correct members, whose signatures others check at their cost. */
export function askedBundles(ring: Ring): Scheme {
  // So many that the question is still too small to be rationed.
  const countMax = 31;
  const timesAtOnce = 5;
  let digests: Uint8Array[] = [];
  return {
    overhear(from, to, message) {
      if (message.type !== "bundle" || to !== ring.liars[0]) return;
      const { origin, digest } = decodeBundle(ring.hasher, ring.membership.digest, message.bundle);
      if (origin === from) digests = [...digests, digest].slice(-countMax);
    },
    act() {
      for (const liar of ring.liars) {
        for (const to of ring.correct) {
          for (let i = 0; i < timesAtOnce; i++) ring.tell(liar, to, { type: "bundleRequest", digests });
        }
      }
    },
  };
}
