/** What a simulated process runs: the real replica, or one that a Byzantine member has bent. */
import type { BallotView } from "../../src/replica/ballot-view.ts";
import type {
  LogRecovery,
  MemberIndex,
  Now,
  ReplicaInput,
  ReplicaOutput,
} from "../../src/replica/contract.ts";
import type { Holdings } from "../../src/replica/holdings.ts";
import type { Inspection } from "../../src/replica/inspection.ts";
import type { MemoryEngine } from "../../src/storage/memory-engine.ts";
import type { StoreView } from "./store-view.ts";

export interface SimulatedReplica {
  step(input: ReplicaInput, now: Now, out: ReplicaOutput[]): void;
  readonly store: StoreView;
  /** Last instance whose effects are in the store. */
  readonly lastExecuted: number;
  /** Whether it may answer its clients. */
  readonly serving: boolean;
  /** Of a Byzantine member nobody asks. */
  readonly cluster?: { readonly rules: number };
  readonly hasLostPromises?: boolean;
  readonly holdings?: () => Holdings;
  readonly ballotView?: () => BallotView;
  readonly inspection?: Pick<Inspection, "ask">;
}

export type ReplicaFactory = (
  member: MemberIndex,
  engine: MemoryEngine,
  recovery: LogRecovery,
  incarnation: number,
) => SimulatedReplica;
