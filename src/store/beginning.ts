/** The state with which a cluster begins, where that has keys already (state-writer.ts): each replica knows its root. */
import { BYTES_PER_RECORD } from "./state-tree.ts";
import type { Store } from "./store.ts";

const ROOT_NAME = "store/beginning";
/** Records that are hashed in one step. */
const STEP_RECORDS = 4096;
const NO_EXTRA = new Uint8Array(0);

/** Root of the state with which this replica began; undefined where it began without keys. */
export function beginningOf(store: Store): Uint8Array | undefined {
  return store.getMeta(ROOT_NAME);
}

/**
 * Makes the state that the store has before any batch the one that it begins with. Says about how much of it is hashed, from 0
 * to 1; gives the root.
 */
export function* markBeginning(store: Store): Generator<number, Uint8Array> {
  // As the digest counts its work, of which half is for garbage.
  const steps = (2 * (store.keyCount + store.quotaUsedBytes / BYTES_PER_RECORD)) / STEP_RECORDS;
  store.captureCheckpoint(0, NO_EXTRA);
  for (let step = 1; store.work(STEP_RECORDS); step++) yield Math.min(step / steps, 1);
  const { root } = store.computedCheckpoint(0)!;
  store.setMetaNow(ROOT_NAME, root);
  return root;
}
