/**
 * What was decided, read off the wire: the operations of every instance with its agreed time, independent of how any
 * member executes them. PROPOSEs show values, bundles their operations; which value it was, correct members say.
 */
import { toByteString } from "../../../src/base/bytes.ts";
import { DecodeError, readIf } from "../../../src/base/codec.ts";
import { type Bundle, decodeBundle } from "../../../src/consensus/bundle.ts";
import type { Membership } from "../../../src/consensus/membership.ts";
import { decodeMessage } from "../../../src/consensus/messages.ts";
import { decodeValue, type Value, valueDigest } from "../../../src/consensus/value.ts";
import { decodeBroadcast, identityOf, isBroadcast } from "../../../src/replica/broadcast-request.ts";
import type { MemberIndex } from "../../../src/replica/contract.ts";
import { readDeadline } from "../../../src/replica/deadline.ts";
import { decodeOperation } from "../../../src/store/operation.ts";
import type { Operation } from "../../../src/store/types.ts";
import { SimulatedHasher } from "../crypto.ts";
import { kindOf } from "../message-kinds.ts";

/** One decided instance. */
export interface DecidedBatch {
  readonly cid: number;
  /** Agreed time, milliseconds since 1970. */
  readonly timestampMs: number;
  /** In the order of execution, without those that are none, those that come too late, and those of members that were shut out. */
  readonly operations: readonly Operation[];
}

/** The same, with the member in whose bundle each operation stood. */
export interface AuthoredBatch extends DecidedBatch {
  readonly origins: readonly MemberIndex[];
}

export interface DecidedBroadcast {
  readonly operation: Operation;
  readonly isOfLiars: boolean;
}

export class DecidedLog {
  readonly #hasher = new SimulatedHasher();
  readonly #values = new Map<string, Value>();
  /** With their origins by number. */
  readonly #bundles = new Map<string, Pick<Bundle, "operations" | "origin">>();
  readonly #decided = new Map<number, string>();

  /** Any member sends a message of this view. */
  sent(view: Membership, bytes: Uint8Array): void {
    const kind = kindOf(bytes);
    if (kind !== "propose" && kind !== "bundle") return;
    try {
      const message = decodeMessage(bytes);
      if (message.type === "propose") {
        const key = toByteString(valueDigest(this.#hasher, message.value));
        if (!this.#values.has(key)) this.#values.set(key, decodeValue(message.value));
      } else if (message.type === "bundle") {
        const bundle = decodeBundle(this.#hasher, view.digest, message.bundle);
        this.#bundles.set(toByteString(bundle.digest), {
          operations: bundle.operations,
          origin: view.numberOf(bundle.origin),
        });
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

  /** The agreed time of a decided instance. */
  timestampMs(cid: number): number | undefined {
    return this.#values.get(this.#decided.get(cid) ?? "")?.timestampMs;
  }

  #decidedBundles(): Pick<Bundle, "operations" | "origin">[] {
    const named = [...this.#decided.values()].flatMap((key) => this.#values.get(key)?.bundles ?? []);
    return named.flatMap(({ digest }) => this.#bundles.get(toByteString(digest)) ?? []);
  }

  /** What stands in the decided bundles of these members, requests to all masters included. */
  operationsOf(origins: ReadonlySet<MemberIndex>): Operation[] {
    return this.#decidedBundles()
      .flatMap(({ origin, operations }) => (origins.has(origin) ? operations : []))
      .flatMap(
        (bytes) => (isBroadcast(bytes) ? readIf(decodeBroadcast, bytes)?.operation : decoded(bytes)) ?? [],
      );
  }

  /** The requests to all masters that were decided, each once, and whether these liars alone have brought it. */
  broadcasts(liars: ReadonlySet<MemberIndex>): DecidedBroadcast[] {
    const found = new Map<string, DecidedBroadcast>();
    for (const { operations, origin } of this.#decidedBundles()) {
      for (const bytes of operations.filter(isBroadcast)) {
        const identity = toByteString(identityOf(bytes));
        const operation = readIf(decodeBroadcast, bytes)?.operation;
        const isOfLiars = liars.has(origin) && found.get(identity)?.isOfLiars !== false;
        if (operation !== undefined) found.set(identity, { operation, isOfLiars });
      }
    }
    return [...found.values()];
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
      const deadlineMs = readDeadline(bundle.operations.at(-1)) ?? Number.POSITIVE_INFINITY;
      if (shutOut.has(bundle.origin) || value.timestampMs > deadlineMs) continue;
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
