/** Counts what a store really does, apart from its own budget: keys that its index hands out, and records of its engine. */
import { MemoryEngine } from "../../src/storage/memory-engine.ts";
import type { EngineEntry, Table } from "../../src/store/engine.ts";
import { KeyIndex } from "../../src/store/key-index.ts";

export interface Work {
  readonly scanned: number;
  readonly read: number;
  readonly written: number;
}

export class MeteredEngine extends MemoryEngine {
  #read = 0;
  #written = 0;

  override get(table: Table, key: Uint8Array): Uint8Array | undefined {
    this.#read += 1;
    return super.get(table, key);
  }

  override range(...query: Parameters<MemoryEngine["range"]>): EngineEntry[] {
    const entries = super.range(...query);
    this.#read += entries.length;
    return entries;
  }

  override put(table: Table, key: Uint8Array, value: Uint8Array): void {
    this.#written += 1;
    super.put(table, key, value);
  }

  /** What the store on this engine does while `run` runs. */
  measure<T>(run: () => T): readonly [T, Work] {
    // A store shows nobody its index.
    const { scan } = KeyIndex.prototype;
    let scanned = 0;
    KeyIndex.prototype.scan = function (from, to, visit) {
      scan.call(this, from, to, (entry) => {
        scanned += 1;
        return visit(entry);
      });
    };
    this.#read = 0;
    this.#written = 0;
    try {
      const result = run();
      return [result, { scanned, read: this.#read, written: this.#written }];
    } finally {
      KeyIndex.prototype.scan = scan;
    }
  }
}
