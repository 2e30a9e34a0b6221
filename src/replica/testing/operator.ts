/** What the operators of a test cluster sign. */
import type { Membership } from "../../consensus/membership.ts";
import {
  indexOfKey,
  type Operators,
  type SignedChange,
  signatoriesOf,
  soleOperator,
  withSignature,
} from "../signed-change.ts";
import { encodeViewChange, type MemberCard } from "../view-change.ts";
import { OPERATOR, OPERATOR_KEY, testSigner } from "./cluster.ts";

/** Operators with these keys, of which so many have to sign. */
export function operatorsOf(needed: number, keys: readonly number[]): Operators {
  return { needed, publicKeys: keys.map((key) => new Uint8Array(32).fill(key)) };
}

/** Signed with these keys, as the operators in force and those that the change puts in their place. */
export function signWith(
  keys: readonly number[],
  change: Uint8Array,
  inForce: Operators,
  next?: Operators,
): SignedChange {
  const signatories = signatoriesOf(inForce, next);
  return keys.reduce<SignedChange>(
    (signed, key) => {
      const place = indexOfKey(signatories.publicKeys, new Uint8Array(32).fill(key));
      return withSignature(signatories, signed, place, testSigner(key).sign(change));
    },
    { change, signature: new Uint8Array(0) },
  );
}

function cardOf(number: number, isLearner: boolean): MemberCard {
  return {
    number,
    ...(isLearner ? { isLearner } : {}),
    name: `m${number}`,
    id: BigInt(number + 1),
    publicKey: new Uint8Array(32).fill(number),
    peerHost: `10.0.0.${number}`,
    peerPort: 2380,
    tlsKeyFingerprint: fingerprintOf(number),
    clientUrls: [`https://10.0.0.${number}:2379`],
  };
}

/** What changes members, operators and learners to these; members of later views have their numbers, too. */
export function viewChange(
  current: Membership,
  numbers: readonly number[],
  operators: Operators = soleOperator(OPERATOR_KEY),
  learners: readonly number[] = [],
): Uint8Array {
  return encodeViewChange({
    clusterId: current.clusterId,
    viewId: current.viewId + 1,
    previous: current.digest,
    operators,
    members: [
      ...numbers.map((number) => cardOf(number, false)),
      ...learners.map((number) => cardOf(number, true)),
    ],
  });
}

/** The same, signed by the one operator that a test cluster has at first. */
export function changeTo(
  current: Membership,
  numbers: readonly number[],
  learners: readonly number[] = [],
): SignedChange {
  const operators = soleOperator(OPERATOR_KEY);
  return signWith([OPERATOR], viewChange(current, numbers, operators, learners), operators);
}

/** Of the link key that changes give the member with this number. */
export function fingerprintOf(number: number): string {
  return number.toString(16).padStart(64, "0");
}
