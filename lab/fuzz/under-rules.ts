/** What puts write rules in force in a store that is fuzzed, and what they are about. */
import { fromByteString } from "../../src/base/bytes.ts";
import type { Prng } from "../../src/base/prng.ts";
import { EXECUTION_RULES } from "../../src/replica/cluster-state.ts";
import { encodeOperation } from "../../src/store/operation.ts";
import type { Store } from "../../src/store/store.ts";
import { op } from "../../src/store/test-kit.ts";
import { damaged } from "./damage.ts";
import { OBJECTS } from "./objects.ts";

/** By the ids of their members, from 0 on. */
const PARTIES = ["m1", "m2", "m3", "m4"];
/** For the keys of operations.ts. */
const RULES = [
  "a claim 2\nb hold 5\nc only m1 m2\nk/ any\n/o/*/ objects claim\nlabel site only m2\nlabel site=west any",
  "a any\nba claim\nd hold 20 only m3 m4\nk/ claim 5\n/o/*/ objects any",
  "# all may",
];
/** Batches for which all vote alike. */
const VOTE_BATCHES = 100;

/** As a replica does after it has opened the store. */
export function giveParties(store: Store): void {
  const masters = new Map(PARTIES.map((name, id) => [BigInt(id), { name, party: name }]));
  store.permits.parties = { masters, voters: PARTIES, quorum: 3 };
  store.permits.executionRules = EXECUTION_RULES;
}

/** For the batch with this number, whose author is the next party in turn: its vote, and an object. */
export function operationsUnderRules(prng: Prng, batch: number): Uint8Array[] {
  const text = RULES[Math.floor(batch / VOTE_BATCHES) % RULES.length]!;
  const object = prng.pick(OBJECTS);
  return [
    op.put(`/kmmr/rules/${PARTIES[batch % PARTIES.length]}`, fromByteString(text)),
    op.put("/o/space/own", prng.chance(0.5) ? object : damaged(prng, object)),
  ].map(encodeOperation);
}
