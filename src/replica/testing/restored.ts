/** States as `kmmr restore` leaves them. */
import { fromByteString } from "../../base/bytes.ts";
import { MemoryEngine } from "../../storage/memory-engine.ts";
import { markBeginning } from "../../store/beginning.ts";
import { StateWriter } from "../../store/state-writer.ts";
import { Store } from "../../store/store.ts";
import { testHasher as hasher } from "./cluster.ts";

/** An engine with what a restore has left of one key, `old` at revision 50. Its lease, if it names one, is not there. */
export function beginningWith(text: string, { lease = 0n, compactRevision = 99 } = {}): MemoryEngine {
  const engine = new MemoryEngine();
  const writer = new StateWriter({ engine, hasher, compactRevision });
  const value = fromByteString(text);
  writer.add({ type: "put", revision: 50, sub: 0, key: "old", createRevision: 50, version: 1, lease, value });
  writer.end();
  for (const _ of markBeginning(new Store({ engine, hasher })));
  return engine;
}
