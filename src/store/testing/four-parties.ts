/** A store with four parties, m1 to m4, of one master each. */
import { readFileSync } from "node:fs";
import { NodeHasher } from "../../node/crypto.ts";
import { MemoryEngine } from "../../storage/memory-engine.ts";
import type { Engine } from "../engine.ts";
import { Store } from "../store.ts";
import { op, rangeOf } from "../test-kit.ts";
import type { Operation } from "../types.ts";

/** The ready-made rules. */
export const HUB = readFileSync(new URL("../../../lab/clusterset/rules.txt", import.meta.url), "latin1");
const NAMES = ["m1", "m2", "m3", "m4"];
export const hasher = new NodeHasher();
export const BIG = new Uint8Array(1_500_000);

export function open(rules?: string, engine: Engine = new MemoryEngine(), quotaBytes = 2 ** 31) {
  const store = new Store({ engine, hasher, quotaBytes });
  const masters = new Map(NAMES.map((name, i) => [BigInt(i + 1), { name, party: name }]));
  store.permits.parties = { masters, voters: NAMES, quorum: 3 };
  let timeMs = 1_000_000;
  const batch = (party: number, operations: Operation[]) => {
    store.beginBatch(timeMs);
    store.setAuthor(BigInt(party));
    const results = operations.map((operation) => store.execute(operation));
    store.endBatch();
    store.takeBatchDigest();
    return results.map((result) => (result.type === "error" ? result.error : "ok"));
  };
  const run = (party: number, operation: Operation) => batch(party, [operation])[0]!;
  const vote = (text: string) => [1, 2, 3].map((party) => run(party, op.put(`/kmmr/rules/m${party}`, text)));
  const wait = (steps: number, stepMs = 1_000) => {
    for (let i = 0; i < steps; i++) {
      timeMs += stepMs;
      batch(1, []);
    }
  };
  /** How many of 512 in a batch got as far as to be judged. */
  const judged = (operation: Operation) =>
    batch(4, new Array(512).fill(operation)).filter((answer) => answer === "permissionDenied").length;
  if (rules !== undefined) vote(rules);
  return { store, run, vote, wait, judged, get: (key: string) => store.range(rangeOf(key)).kvs[0] };
}

export const objectOf = (namespace: string, name: string) =>
  JSON.stringify({ metadata: { name, namespace } });
