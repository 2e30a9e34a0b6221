/** A liar in the place of the replica of one view. */
import type { Now, ReplicaConfig, ReplicaInput, ReplicaOutput } from "../../../src/replica/contract.ts";
import { Replica } from "../../../src/replica/replica.ts";
import type { SimulatedReplica } from "../simulated-replica.ts";

/** One class for all of them: with a class for each, V8 gives up its quick ways into every replica of the thread. */
export class BentReplica extends Replica {
  readonly #liar: SimulatedReplica;

  constructor(config: ReplicaConfig, bend: (face: SimulatedReplica) => SimulatedReplica) {
    super(config);
    this.#liar = bend({
      step: (input, now, out) => super.step(input, now, out),
      store: this.store,
      lastExecuted: 0,
      serving: true,
    });
  }

  override step(input: ReplicaInput, now: Now, out: ReplicaOutput[]): void {
    this.#liar.step(input, now, out);
  }
}
