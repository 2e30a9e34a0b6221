/**
 * Short ways to write requests, and a hash of no cryptographic worth: for tests of the store and of what
 * stands on it.
 */
import { fromByteString, readU53, toByteString } from "../base/bytes.ts";
import type { Hasher } from "../base/crypto.ts";
import { Table } from "./engine.ts";
import { rangeOf } from "./range-request.ts";
import type { StateInstaller, TransferRequest } from "./state-transfer.ts";
import type { Store } from "./store.ts";
import type { Compare, DeleteRangeRequest, Operation, PutRequest, RequestOp, TxnRequest } from "./types.ts";

export { rangeOf };

const NO_VALUE = new Uint8Array(0);

export function putOf(
  key: string,
  value: string | Uint8Array,
  options: Partial<PutRequest> = {},
): PutRequest {
  const bytes = typeof value === "string" ? fromByteString(value) : value;
  return { key, value: bytes, lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false, ...options };
}

export function deleteOf(key: string, rangeEnd = "", prevKv = false): DeleteRangeRequest {
  return { key, rangeEnd, prevKv };
}

export function compareOf(key: string, options: Partial<Compare> = {}): Compare {
  return { result: 0, target: 0, key, rangeEnd: "", number: 0, lease: 0n, value: NO_VALUE, ...options };
}

export function txnOf(options: Partial<TxnRequest>): TxnRequest {
  return { compare: [], success: [], failure: [], ...options };
}

export const op = {
  range: (...of: Parameters<typeof rangeOf>): RequestOp => ({ type: "range", range: rangeOf(...of) }),
  put: (...of: Parameters<typeof putOf>): RequestOp & Operation => ({ type: "put", put: putOf(...of) }),
  delete: (...of: Parameters<typeof deleteOf>): RequestOp & Operation => ({
    type: "deleteRange",
    deleteRange: deleteOf(...of),
  }),
  txn: (options: Partial<TxnRequest>): RequestOp & Operation => ({ type: "txn", txn: txnOf(options) }),
  compact: (revision: number): Operation => ({ type: "compact", revision }),
  grant: (id: bigint, ttlSeconds: number): Operation => ({ type: "leaseGrant", id, ttlSeconds }),
  revoke: (id: bigint): Operation => ({ type: "leaseRevoke", id }),
  keepAlive: (id: bigint): Operation => ({ type: "leaseKeepAlive", id }),
};

/** Deterministic and quick, and easy to find collisions of on purpose; nothing but tests may use it. */
export const weakHasher: Hasher = {
  hash(...parts) {
    const lanes = new Uint32Array(8).map((_, i) => 0x811c9dc5 ^ (i * 0x9e3779b9));
    let count = 0;
    for (const part of parts) {
      for (let i = 0; i < part.length; i++) {
        const lane = count++ & 7;
        lanes[lane] = Math.imul(lanes[lane]! ^ part[i]!, 0x01000193) ^ (lanes[(lane + 1) & 7]! >>> 7);
      }
    }
    for (let round = 0; round < 16; round++) {
      const lane = round & 7;
      lanes[lane] = Math.imul(lanes[lane]! ^ lanes[(lane + 3) & 7]! ^ count, 0x85ebca6b);
      lanes[lane]! ^= lanes[lane]! >>> 13;
    }
    const digest = new Uint8Array(32);
    lanes.forEach((lane, i) => {
      for (let shift = 0; shift < 4; shift++) digest[i * 4 + shift] = lane >>> (shift * 8);
    });
    return digest;
  },
};

/** What a store answers to a request of a transfer. */
export function answer(store: Store, request: TransferRequest, sizeMaxBytes: number): Uint8Array | undefined {
  if (request.type === "manifest") return store.manifest();
  if (request.type === "node") return store.node(request.level, request.number);
  return store.chunkPart(request.chunk, request.offsetBytes, sizeMaxBytes);
}

/** Gives an installer what it asked for. */
export function give(installer: StateInstaller, request: TransferRequest, bytes: Uint8Array): void {
  if (request.type === "manifest") installer.addManifest(bytes);
  else if (request.type === "node") installer.addNode(request.level, request.number, bytes);
  else installer.addChunkPart(request.chunk, request.offsetBytes, bytes);
}

/** Runs all steps of an installation; gives what the replica kept in the state. */
export function finishAll(...[installer, ...of]: [StateInstaller, ...Parameters<StateInstaller["finish"]>]) {
  const steps = installer.finish(...of);
  for (;;) {
    const { done, value } = steps.next();
    if (done === true) return value;
    if (value) throw new Error("the engine is behind, and catches up only between turns");
  }
}

/** Runs a transfer to its end; gives the number of chunk parts that were fetched. */
export function fetchAll(installer: StateInstaller, source: Store, sizeMaxBytes = 700): number {
  let parts = 0;
  while (!installer.isComplete) {
    for (const request of installer.requests(4)) {
      if (request.type === "chunkPart") parts++;
      give(installer, request, answer(source, request, sizeMaxBytes)!.slice());
    }
  }
  return parts;
}

/** Runs `work`; gives what maps and sets were asked for meanwhile. */
export function askedOfMaps(work: () => void): unknown[] {
  const asked: unknown[] = [];
  const undo: (() => void)[] = [];
  for (const kind of [Map.prototype, Set.prototype] as unknown as Record<string, unknown>[]) {
    for (const name of ["get", "set", "has", "add", "delete"]) {
      const method = kind[name] as ((...given: unknown[]) => unknown) | undefined;
      if (method === undefined) continue;
      kind[name] = function (this: unknown, ...given: unknown[]) {
        asked.push(given[0]);
        return method.apply(this, given);
      };
      undo.push(() => {
        kind[name] = method;
      });
    }
  }
  try {
    work();
  } finally {
    for (const each of undo) each();
  }
  return asked;
}

/** The chunks of its own state that transfers to this store read from now on, each as often as it is read. */
export function noteCompared(store: Store): number[] {
  const compared: number[] = [];
  const installTarget = store.installTarget.bind(store);
  store.installTarget = () => {
    const target = installTarget();
    const chunkNow = (chunk: number, isFirstLook?: boolean) => {
      compared.push(chunk);
      return target.chunkNow(chunk, isFirstLook);
    };
    return { ...target, chunkNow };
  };
  return compared;
}

/** Level and number of each part of a checkpoint that lies in the engine (kept-parts.ts). */
export function storedPartsOf(store: Store): (readonly [level: number, number: number])[] {
  const { engine } = store.installTarget();
  store.giveUpInstall();
  const NAME = "store/part/";
  const rows = engine.range(Table.meta, new Uint8Array(1), Uint8Array.of(255), Number.POSITIVE_INFINITY);
  return rows
    .filter(({ key }) => toByteString(key).startsWith(NAME, 4))
    .map(({ key }) => [key[4 + NAME.length]!, readU53(key, 5 + NAME.length)]);
}

/** A lease as it is now, with its keys in order. */
export function leaseOf(store: Store, id: bigint) {
  const lease = store.leaseTimeToLive(id);
  return lease && { ...lease, keys: [...lease.keys].sort() };
}
