/**
 * What only the operators may do: a change with their signatures. One key is enough where one party runs the cluster. Where
 * several do, each view names the keys of all, and how many of them have to sign.
 */

import { equalBytes } from "../base/bytes.ts";
import { DecodeError, type Reader, Writer } from "../base/codec.ts";
import { type Hasher, SIGNATURE_SIZE_BYTES, type Verifier } from "../base/crypto.ts";
import { JOINT_SIGNATURE_MAX_BYTES, OPERATORS_MAX } from "../base/limits.ts";

export interface Operators {
  /** So many of them have to sign. */
  readonly needed: number;
  /** Ed25519, 32 bytes raw each. */
  readonly publicKeys: readonly Uint8Array[];
}

/** Bytes that say what changes, with the operators' signatures over them. */
export interface SignedChange {
  readonly change: Uint8Array;
  /** A place of 64 bytes for each signatory's key, in their order: zeros where it did not sign. So one key's is just its signature. */
  readonly signature: Uint8Array;
}

/** Who can sign a change, and of whom it takes how many. */
export interface Signatories {
  readonly publicKeys: readonly Uint8Array[];
  /** The operators in force and, where the change names others, those: enough of each have to sign. */
  readonly groups: readonly Operators[];
}

const PUBLIC_KEY_SIZE_BYTES = 32;
/** More than that pkcs11-tool hands to a token in parts, which Ed25519 does not allow. Only changes of views are longer. */
const SHORT_CHANGE_MAX_BYTES = 1024;
const LONG_CHANGE_DOMAIN = "kmmr/long-change/1";

/** What a key in a token signs for a change: a short one itself, of a long one the digest. */
export function shortened(change: Uint8Array, hasher: Hasher): Uint8Array {
  if (change.length <= SHORT_CHANGE_MAX_BYTES) return change;
  return new Writer(64).byteString(LONG_CHANGE_DOMAIN).raw(hasher.hash(change)).finish();
}

/** Takes signatures over a change, and those over what `shortened` makes of it. */
export function orShortened(verifier: Verifier, hasher: Hasher): Verifier {
  return {
    verify: (publicKey, change, signature) =>
      verifier.verify(publicKey, change, signature) ||
      (change.length > SHORT_CHANGE_MAX_BYTES &&
        verifier.verify(publicKey, shortened(change, hasher), signature)),
  };
}

export function soleOperator(publicKey: Uint8Array): Operators {
  return { needed: 1, publicKeys: [publicKey] };
}

/** The place of a key in a list; -1 for none. */
export function indexOfKey(publicKeys: readonly Uint8Array[], key: Uint8Array): number {
  return publicKeys.findIndex((other) => equalBytes(other, key));
}

/**
 * Who signs a change that operators `inForce` make. Where it puts others in their place, enough of `next` have to sign it as
 * well: keys that nobody has, by mistake, would leave a cluster that nobody can change any more.
 */
export function signatoriesOf(inForce: Operators, next: Operators = inForce): Signatories {
  const coming = next.publicKeys.filter((key) => indexOfKey(inForce.publicKeys, key) < 0);
  const isSame =
    coming.length === 0 &&
    next.needed === inForce.needed &&
    next.publicKeys.length === inForce.publicKeys.length;
  const groups = isSame ? [inForce] : [inForce, next];
  return { publicKeys: [...inForce.publicKeys, ...coming], groups };
}

function placeOf(signature: Uint8Array, index: number): Uint8Array {
  return signature.subarray(index * SIGNATURE_SIZE_BYTES, (index + 1) * SIGNATURE_SIZE_BYTES);
}

/** Places in the list of keys of those that have signed; whether rightly is not looked at. */
export function signersOf({ signature }: SignedChange): number[] {
  const places = Array.from({ length: signature.length / SIGNATURE_SIZE_BYTES }, (_, index) => index);
  return places.filter((index) => placeOf(signature, index).some((byte) => byte !== 0));
}

/** The same change with one more signature. */
export function withSignature(
  { publicKeys }: Pick<Signatories, "publicKeys">,
  { change, signature }: SignedChange,
  index: number,
  own: Uint8Array,
): SignedChange {
  const joint = new Uint8Array(publicKeys.length * SIGNATURE_SIZE_BYTES);
  joint.set(signature);
  joint.set(own, index * SIGNATURE_SIZE_BYTES);
  return { change, signature: joint };
}

/** The same change with the signatures that two copies of it have. */
export function joined({ change, signature }: SignedChange, other: SignedChange): SignedChange {
  const joint = signature.slice();
  for (const index of signersOf(other)) {
    joint.set(placeOf(other.signature, index), index * SIGNATURE_SIZE_BYTES);
  }
  return { change, signature: joint };
}

/** Whether enough of them have signed it. One wrong signature among the first ones spoils it. */
export function isApproved(
  { publicKeys, groups }: Signatories,
  signed: SignedChange,
  verifier: Verifier,
): boolean {
  if (signed.signature.length !== publicKeys.length * SIGNATURE_SIZE_BYTES) return false;
  const signers = signersOf(signed);
  const counted = new Set<number>();
  for (const group of groups) {
    // No more are looked at than count: each takes a while.
    const ofGroup = signers
      .filter((index) => indexOfKey(group.publicKeys, publicKeys[index]!) >= 0)
      .slice(0, group.needed);
    if (ofGroup.length < group.needed) return false;
    for (const index of ofGroup) counted.add(index);
  }
  return [...counted].every((index) => isSignedBy(publicKeys[index]!, signed, index, verifier));
}

function isSignedBy(key: Uint8Array, signed: SignedChange, index: number, verifier: Verifier): boolean {
  return verifier.verify(key, signed.change, placeOf(signed.signature, index));
}

/** Whether somebody has signed it, and all signatures in it are right: so it goes from one operator to the next. */
export function isPartlyApproved(
  { publicKeys }: Signatories,
  signed: SignedChange,
  verifier: Verifier,
): boolean {
  if (signed.signature.length !== publicKeys.length * SIGNATURE_SIZE_BYTES) return false;
  const signers = signersOf(signed);
  return (
    signers.length > 0 && signers.every((index) => isSignedBy(publicKeys[index]!, signed, index, verifier))
  );
}

export function writeOperators({ needed, publicKeys }: Operators, writer: Writer): void {
  writer.u8(needed).list(publicKeys, (key, w) => w.raw(key));
}

/** Throws DecodeError, also for operators that nobody could ever change again. */
export function readOperators(reader: Reader): Operators {
  const needed = reader.u8();
  const publicKeys = reader.list(OPERATORS_MAX, (from) => from.copy(PUBLIC_KEY_SIZE_BYTES));
  if (needed < 1 || needed > publicKeys.length) throw new DecodeError("needs more operators than there are");
  if (publicKeys.some((key, index) => indexOfKey(publicKeys, key) !== index)) {
    throw new DecodeError("names an operator twice");
  }
  return { needed, publicKeys };
}

export function writeSigned({ change, signature }: SignedChange, writer: Writer): void {
  writer.bytes(signature).bytes(change);
}

/** Throws DecodeError. */
export function readSigned(reader: Reader, changeMaxBytes: number): SignedChange {
  const signature = reader.copiedBytes(JOINT_SIGNATURE_MAX_BYTES);
  if (signature.length % SIGNATURE_SIZE_BYTES !== 0) throw new DecodeError("a part of a signature");
  return { signature, change: reader.copiedBytes(changeMaxBytes) };
}
