/**
 * What was decided, read off the wire: the operations of every instance with its agreed time, independent of how any
 * member executes them. PROPOSEs show values, bundles their operations; which value it was, correct members say.
 */
import { toByteString } from "../../../src/base/bytes.ts";
import { DecodeError } from "../../../src/base/codec.ts";
import { type Bundle, decodeBundle } from "../../../src/consensus/bundle.ts";
import { decodeMessage } from "../../../src/consensus/messages.ts";
import { decodeValue, type Value, valueDigest } from "../../../src/consensus/value.ts";
import type { MemberIndex } from "../../../src/replica/contract.ts";
import { decodeOperation } from "../../../src/store/operation.ts";
import type { Operation } from "../../../src/store/types.ts";
import { SimulatedHasher } from "../crypto.ts";
import { kindOf } from "../message-kinds.ts";

/** One decided instance. */
export interface DecidedBatch {
  readonly cid: number;
  /** Agreed time, milliseconds since 1970. */
  readonly timestampMs: number;
  /** In the order of execution, without those that are none and those of members that were shut out. */
  readonly operations: readonly Operation[];
}

/** The same, with the member in whose bundle each operation stood. */
export interface AuthoredBatch extends DecidedBatch {
  readonly origins: readonly MemberIndex[];
}

export class DecidedLog {
  readonly #membershipDigest: Uint8Array;
  readonly #hasher = new SimulatedHasher();
  readonly #values = new Map<string, Value>();
  readonly #bundles = new Map<string, Bundle>();
  readonly #decided = new Map<number, string>();
  /** A broadcast is sent to each member in turn. */
  #seen: Uint8Array | undefined;

  constructor(membershipDigest: Uint8Array) {
    this.#membershipDigest = membershipDigest;
  }

  /** Any member sends a message. */
  sent(bytes: Uint8Array): void {
    if (this.#seen === bytes) return;
    const kind = kindOf(bytes);
    if (kind !== "propose" && kind !== "bundle") return;
    this.#seen = bytes;
    try {
      const message = decodeMessage(bytes);
      if (message.type === "propose") {
        const key = toByteString(valueDigest(this.#hasher, message.value));
        if (!this.#values.has(key)) this.#values.set(key, decodeValue(message.value));
      } else if (message.type === "bundle") {
        const bundle = decodeBundle(this.#hasher, this.#membershipDigest, message.bundle);
        this.#bundles.set(toByteString(bundle.digest), bundle);
      }
    } catch (error) {
      // A Byzantine member's: nobody decides what nobody can read.
      if (!(error instanceof DecodeError)) throw error;
    }
  }

  /** A correct member has decided. */
  decided(cid: number, digest: Uint8Array): void {
    if (!this.#decided.has(cid)) this.#decided.set(cid, toByteString(digest));
  }

  /** Undefined when it is not known to the last operation. */
  batch(cid: number, shutOut: ReadonlySet<MemberIndex>): AuthoredBatch | undefined {
    const value = this.#values.get(this.#decided.get(cid) ?? "");
    if (value === undefined) return undefined;
    const operations: Operation[] = [];
    const origins: MemberIndex[] = [];
    for (const { digest } of value.bundles) {
      const bundle = this.#bundles.get(toByteString(digest));
      if (bundle === undefined) return undefined;
      if (shutOut.has(bundle.origin)) continue;
      for (const bytes of bundle.operations) {
        const operation = decoded(bytes);
        if (operation === undefined) continue;
        operations.push(operation);
        origins.push(bundle.origin);
      }
    }
    return { cid, timestampMs: value.timestampMs, operations, origins };
  }
}

/** Undefined for bytes that are no operation, which change nothing. */
function decoded(bytes: Uint8Array): Operation | undefined {
  try {
    return decodeOperation(bytes);
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}
