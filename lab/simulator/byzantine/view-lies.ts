/** Lies about which view there is. They are told above the replicas of a master, where members have numbers (view-liar.ts). */
import type { Prng } from "../../../src/base/prng.ts";
import type { Membership } from "../../../src/consensus/membership.ts";
import { encodeMessage } from "../../../src/consensus/messages.ts";
import type { MemberIndex } from "../../../src/replica/contract.ts";
import { wrap, wrapAnnouncement, wrapEnding } from "../../../src/replica/envelope.ts";
import {
  indexOfKey,
  type SignedChange,
  signatoriesOf,
  soleOperator,
  withSignature,
} from "../../../src/replica/signed-change.ts";
import { decodeViewChange, encodeViewChange, type ViewChange } from "../../../src/replica/view-change.ts";
import type { SimulatedSigner } from "../crypto.ts";
import { kindOf, ofView } from "../message-kinds.ts";
import { flipped, KEPT_MAX } from "./behaviour.ts";

/** What a liar knows of views. */
export interface ViewMind {
  readonly prng: Prng;
  /** The one that it is in, or was in last. */
  readonly view: () => Membership;
  /** Its own key and those of its accomplices. */
  readonly keys: readonly SimulatedSigner[];
  /** All that operators, present or past, have signed so far, ordered or not; oldest first. */
  readonly signed: readonly SignedChange[];
}

export type ViewLie =
  /** Without `to` for all that it has a link with. */
  | { readonly bytes: Uint8Array; readonly to?: MemberIndex }
  /** Goes into its own bundle. */
  | { readonly handIn: SignedChange };

/** One way to lie about views. */
export interface ViewBehaviour {
  /** Called with every message that comes in. */
  hear?(from: MemberIndex, bytes: Uint8Array, mind: ViewMind): void;
  /** Called on some ticks. */
  act(mind: ViewMind): ViewLie | undefined;
  /** Whether it does not tell those that are late of the true view. */
  readonly hidesViews?: true;
}

/** Mostly one of the newest. */
function someSigned({ signed, prng }: ViewMind): SignedChange | undefined {
  return signed.length === 0 ? undefined : prng.pick(prng.chance(0.7) ? signed.slice(-2) : signed);
}

/** The same with something that no operator has signed. */
function otherChange(change: ViewChange, { prng, keys, view }: ViewMind): ViewChange {
  const { members } = change;
  const next = { ...change, viewId: view().viewId + 1, previous: view().digest };
  return prng.pick<ViewChange>([
    { ...next, operators: soleOperator(keys[0]!.publicKey) },
    { ...next, isRescue: true },
    { ...next, members: members.slice(0, prng.below(members.length)) },
    { ...next, members: [...members, members[0]!] },
    { ...next, members: members.map((member) => ({ ...member, isLearner: true })) },
    { ...next, members: members.map((member) => ({ ...member, number: prng.pick([0, 2 ** 53 - 1]) })) },
    { ...change, viewId: prng.pick([0, 2 ** 32, 2 ** 53 - 1]) },
  ]);
}

/** A change that nobody may take: with the operators' signatures of another one, with none, or with the liars' alone. */
function falseChange(mind: ViewMind): SignedChange | undefined {
  const { prng, keys, view } = mind;
  const real = someSigned(mind);
  if (real === undefined) return undefined;
  const before = decodeViewChange(real.change);
  const other = otherChange(before, mind);
  const change = encodeViewChange(other);
  if (prng.chance(0.3)) return { change, signature: prng.pick([real.signature, new Uint8Array(0)]) };
  const owners = { needed: 1, publicKeys: view().members.map(({ publicKey }) => publicKey) };
  const signatories = signatoriesOf(other.isRescue ? owners : before.operators, other.operators);
  return signatories.publicKeys.reduce<SignedChange>(
    (signed, publicKey, place) => {
      const own =
        keys[
          indexOfKey(
            keys.map((key) => key.publicKey),
            publicKey,
          )
        ];
      // In the places of others: nothing, or their own signature once more.
      const key = own ?? (prng.chance(0.5) ? keys[0] : undefined);
      return key === undefined ? signed : withSignature(signatories, signed, place, key.sign(change));
    },
    { change, signature: new Uint8Array(0) },
  );
}

/** Announces views that no operator has signed, alone or among true ones, and sometimes damaged. Of true ones it says nothing. */
function falseAnnouncements(): ViewBehaviour {
  return {
    hidesViews: true,
    act(mind) {
      const { prng } = mind;
      const made = falseChange(mind);
      if (made === undefined) return undefined;
      const real = someSigned(mind)!;
      const bytes = wrapAnnouncement(
        prng.pick([[made], [made], [made, real], [real, made], [real, real], []]),
      );
      if (prng.chance(0.8)) return { bytes };
      return { bytes: prng.pick([bytes.slice(0, prng.below(bytes.length)), flipped(bytes, prng)]) };
    },
  };
}

/** Announces what operators have really signed: before it is ordered, though it never was, or long after. */
function unorderedViews(): ViewBehaviour {
  return {
    act(mind) {
      const last = someSigned(mind);
      if (last === undefined) return undefined;
      const { viewId } = decodeViewChange(last.change);
      // For those that are a view behind.
      const before = mind.signed.filter(({ change }) => decodeViewChange(change).viewId === viewId - 1);
      const isChain = before.length > 0 && mind.prng.chance(0.3);
      return { bytes: wrapAnnouncement(isChain ? [mind.prng.pick(before), last] : [last]) };
    },
  };
}

/** Has changes of members ordered that are none: until they are executed each looks like the end of the view. */
function falseChanges(): ViewBehaviour {
  return {
    act(mind) {
      const handIn = falseChange(mind);
      return handIn && { handIn };
    },
  };
}

/** Says what was said in one view in another, or in one that never was; as a record of the log, and as a reminder, too. */
function otherViews(): ViewBehaviour {
  const kept: { readonly from: MemberIndex; readonly bytes: Uint8Array }[] = [];
  return {
    hear(from, bytes, { prng }) {
      if (!prng.chance(0.1)) return;
      const inner = ofView(bytes)?.bytes;
      if (inner === undefined || inner.length === 0) return;
      kept[kept.length < KEPT_MAX ? kept.length : prng.below(KEPT_MAX)] = { from, bytes: inner.slice() };
    },
    act({ prng, view }) {
      if (kept.length === 0) return undefined;
      const { from, bytes } = prng.pick(kept);
      const now = view().viewId;
      const kind = kindOf(bytes);
      if ((kind === "write" || kind === "accept" || kind === "stopData") && prng.chance(0.5)) {
        return { to: from, bytes: wrap(now, encodeMessage({ type: "reminder", said: [bytes] })).slice() };
      }
      const viewId = prng.pick([now, now - 1, now + 1, now + 1, prng.below(now), 2 ** 32 - 1]);
      return { bytes: prng.chance(0.1) ? wrapEnding(viewId, bytes) : wrap(viewId, bytes).slice() };
    },
  };
}

/** All of them, by name. */
export const VIEW_MAKERS = { falseAnnouncements, unorderedViews, falseChanges, otherViews };

export type ViewBehaviourName = keyof typeof VIEW_MAKERS;

export const VIEW_BEHAVIOURS = Object.keys(VIEW_MAKERS) as readonly ViewBehaviourName[];

export function isOfViews(name: string): name is ViewBehaviourName {
  return name in VIEW_MAKERS;
}
