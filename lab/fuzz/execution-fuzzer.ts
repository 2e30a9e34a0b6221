/**
 * The law of execution: any bytes can be executed, by every member alike. Two stores get the same bytes, in the same
 * batches. One answers, keeps all in memory and is slow to clear away; the other answers nobody, keeps nothing, clears
 * at once and restarts now and then. Neither may throw, and both must change the same. The second does what all masters must: that is
 * bounded for each operation.
 */

import { toHex } from "../../src/base/bytes.ts";
import { OPERATION_RECORDS_MAX } from "../../src/base/limits.ts";
import { Prng } from "../../src/base/prng.ts";
import { NodeHasher } from "../../src/node/crypto.ts";
import { MemoryEngine } from "../../src/storage/memory-engine.ts";
import { encodeOperation } from "../../src/store/operation.ts";
import { Store } from "../../src/store/store.ts";
import type { OperationResult } from "../../src/store/types.ts";
import { CROWD, Operations } from "./operations.ts";
import { giveParties, operationsUnderRules } from "./under-rules.ts";
import { MeteredEngine } from "./work-meter.ts";

/** Some more than one operation may touch. */
const CROWD_SIZE = OPERATION_RECORDS_MAX + 100;
const BATCH_MAX = 60;
const CHECKPOINT_BATCHES = 50;
const QUOTA_BYTES = 64 * 2 ** 20;

export interface ExecutionFault {
  readonly what: string;
  /** The operations of the batch in which it came, in hexadecimal. */
  readonly batch: readonly string[];
}

/**
 * Executes so many operations; gives the first fault. With every second seed parties vote for write rules.
 *
 * @param ended is told the store that answers
 */
export function fuzzExecution(
  seed: number,
  count: number,
  ended = (_: Store) => {},
): ExecutionFault | undefined {
  const pair = new Pair(seed);
  const fault = pair.run(count);
  ended(pair.answering);
  return fault;
}

class Pair {
  readonly #prng: Prng;
  readonly #operations: Operations;
  readonly answering: Store;
  readonly #engine = new MeteredEngine();
  #silent: Store;
  readonly #hasParties: boolean;
  #batches = 0;

  constructor(seed: number) {
    this.#prng = new Prng(seed);
    this.#operations = new Operations(this.#prng);
    this.answering = new Store({
      engine: new MemoryEngine(),
      hasher: new NodeHasher(),
      quotaBytes: QUOTA_BYTES,
    });
    this.#hasParties = seed % 2 === 0;
    if (this.#hasParties) giveParties(this.answering);
    this.#silent = this.#open();
  }

  #open(): Store {
    const options = { hasher: new NodeHasher(), quotaBytes: QUOTA_BYTES, recentSizeBytes: 0 };
    const store = new Store({ engine: this.#engine, ...options });
    if (this.#hasParties) giveParties(store);
    return store;
  }

  run(count: number): ExecutionFault | undefined {
    const value = new Uint8Array(0);
    const more = { value, lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
    const crowd = Array.from({ length: CROWD_SIZE }, (_, i) =>
      encodeOperation({ type: "put", put: { key: CROWD + i.toString(36), ...more } }),
    );
    let batch = crowd;
    for (let done = 0; ; done += batch.length) {
      try {
        const fault = this.#execute(batch);
        if (fault !== undefined) return { what: fault, batch: batch.map(toHex) };
      } catch (error) {
        return { what: (error as Error).stack ?? String(error), batch: batch.map(toHex) };
      }
      if (done >= count) return undefined;
      this.#operations.revision = this.answering.revision;
      batch = Array.from({ length: 1 + this.#prng.below(BATCH_MAX) }, () => this.#operations.next());
      if (this.#hasParties) batch.push(...operationsUnderRules(this.#prng, this.#batches));
    }
  }

  #execute(batch: readonly Uint8Array[]): string | undefined {
    const timeMs = this.answering.timeMs + this.#prng.pick([0, 1, 500, 3000]);
    const kinds = [this.answering, this.#silent].map((store, i) => {
      store.beginBatch(timeMs);
      store.setAuthor(BigInt(this.#batches % 4));
      const results = batch.map((bytes) =>
        i === 0 ? store.executeBytes(bytes) : this.#executeBounded(bytes),
      );
      store.endBatch();
      // Only who answers can find that an answer is too large.
      return results.map((result) => (result.type !== "error" ? "done" : result.error)).join();
    });
    if (kinds[0]!.replaceAll("answerTooLarge", "done") !== kinds[1]) return `results: ${kinds.join(" and ")}`;
    const digests = [this.answering, this.#silent].map((store) => toHex(store.takeBatchDigest()));
    if (digests[0] !== digests[1]) return "the same operations changed different things";
    return ++this.#batches % CHECKPOINT_BATCHES === 0 ? this.#checkpoint() : undefined;
  }

  /** Throws where the operation touches more than one may, beside a key for each of its own bytes. */
  #executeBounded(bytes: Uint8Array): OperationResult {
    const [result, work] = this.#engine.measure(() => this.#silent.executeBytes(bytes, false));
    // A delete goes over its keys twice: to check, and to do it.
    const touched = Math.max(work.scanned / 2, work.read, work.written);
    if (touched > OPERATION_RECORDS_MAX + bytes.length) {
      throw new Error(`too much work for ${toHex(bytes)}: ${JSON.stringify(work)}`);
    }
    return result;
  }

  /** Both have the same root, though one clears away what compactions left and the other hardly does. */
  #checkpoint(): string | undefined {
    const stores = [this.answering, this.#silent];
    for (const store of stores) {
      store.captureCheckpoint(this.#batches, new Uint8Array(0));
      while (store.computedCheckpoint(this.#batches) === undefined) store.work(1000);
    }
    const roots = stores.map((store) => toHex(store.computedCheckpoint(this.#batches)!.root));
    if (roots[0] !== roots[1]) return "the same operations led to different states";
    this.#silent.keepCheckpoint(this.#batches, new Uint8Array(0));
    while (this.#silent.work(1000));
    if (this.#prng.chance(0.2)) this.#silent = this.#open();
    return undefined;
  }
}
