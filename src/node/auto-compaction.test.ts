import assert from "node:assert/strict";
import { test } from "node:test";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { RULES_KEY } from "../store/permits.ts";
import { Store } from "../store/store.ts";
import { op, weakHasher } from "../store/test-kit.ts";
import type { Operation, OperationResult } from "../store/types.ts";
import { AutoCompaction } from "./auto-compaction.ts";

/** One master with a store of its own, at which somebody writes once a second. */
class Master {
  readonly store = new Store({ engine: new MemoryEngine(), hasher: weakHasher });
  readonly warnings: unknown[] = [];
  readonly #compaction: AutoCompaction;
  #nowMs = 1_000_000;

  constructor(periodSeconds: number | undefined) {
    const { store } = this;
    store.permits.parties = {
      masters: new Map([[1n, { name: "m1", party: "m1" }]]),
      voters: ["m1"],
      quorum: 1,
    };
    const submit = (operation: unknown, done: (result: OperationResult) => void) =>
      done(this.run(operation as Operation));
    const logger = { info() {}, warn: (_: string, fields: unknown) => void this.warnings.push(fields) };
    this.#compaction = new AutoCompaction(
      { store, submit, unavailable: () => undefined },
      periodSeconds,
      logger,
    );
  }

  run(operation: Operation): OperationResult {
    this.store.beginBatch(this.#nowMs);
    this.store.setAuthor(1n);
    const result = this.store.execute(operation);
    this.store.endBatch();
    return result;
  }

  /** Gives how many revisions can be read then. */
  pass(seconds: number): number {
    for (let i = 0; i < seconds; i++) {
      this.#nowMs += 1_000;
      this.run(op.put("k", ""));
      this.#compaction.tick(this.#nowMs);
    }
    return this.store.revision - this.store.compactRevision;
  }
}

test("between one and two periods of history are kept, and all of it without one", () => {
  const master = new Master(10);
  assert.deepEqual([master.pass(30), master.pass(1), master.warnings], [19, 10, []]);
  assert.equal(new Master(undefined).pass(100), 102);
});

test("under rules it asks for no more than they allow", () => {
  const master = new Master(10);
  master.run(op.put(`${RULES_KEY}/m1`, "k any"));
  assert.deepEqual([master.pass(601), master.warnings], [300, []]);
});

test("it goes on where clients are asked who they are", () => {
  const master = new Master(10);
  master.pass(1);
  for (const change of [
    { type: "addUser", name: "root", hasPassword: false, passwordHash: new Uint8Array(0) },
    { type: "addRole", name: "root" },
    { type: "grantRole", name: "root", role: "root" },
    { type: "enable" },
  ] as const)
    master.run({ type: "auth", change });
  assert.ok(master.store.auth.isEnabled);
  master.pass(10);
  assert.deepEqual([master.store.compactRevision, master.warnings], [2, []]);
});
