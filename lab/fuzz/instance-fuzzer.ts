/**
 * The law of execution for whole instances: bundles of any member, with operations of the cluster and requests to all masters among
 * those of the store. Two correct members execute them; one of these restarts now and then. Neither may throw, both must come to
 * the same hash, and both must know beforehand whether an instance ends the view.
 */
import { toHex } from "../../src/base/bytes.ts";
import { Prng } from "../../src/base/prng.ts";
import { type Bundle, decodeBundle } from "../../src/consensus/bundle.ts";
import { Core } from "../../src/consensus/core.ts";
import type { Application } from "../../src/consensus/core-config.ts";
import type { DecidedEntry } from "../../src/consensus/decision-history.ts";
import type { Membership } from "../../src/consensus/membership.ts";
import { DEFAULT_OPTIONS } from "../../src/consensus/options.ts";
import { Broadcasts } from "../../src/replica/broadcasts.ts";
import type { Bundling } from "../../src/replica/bundling.ts";
import type { Checkpoints } from "../../src/replica/checkpoints.ts";
import { decodeClusterOperation, encodeClusterOperation } from "../../src/replica/cluster-operation.ts";
import { ClusterState, EXECUTION_RULES } from "../../src/replica/cluster-state.ts";
import { Execution } from "../../src/replica/execution.ts";
import { Outputs } from "../../src/replica/outputs.ts";
import { soleOperator } from "../../src/replica/signed-change.ts";
import {
  testHasher as hasher,
  OPERATOR_KEY,
  testMembership,
  testSigner,
  testVerifier as verifier,
} from "../../src/replica/testing/cluster.ts";
import { Forge, WALL_START_MS } from "../../src/replica/testing/forge.ts";
import { Views } from "../../src/replica/views.ts";
import { WriteTrail } from "../../src/replica/write-trail.ts";
import { MemoryEngine } from "../../src/storage/memory-engine.ts";
import { Store } from "../../src/store/store.ts";
import { ClusterOperations, CORRECT } from "./cluster-operations.ts";
import type { ExecutionFault } from "./execution-fuzzer.ts";
import { Operations } from "./operations.ts";

/** Instances of one cluster: convictions are for good, and older rules never come back. */
const INSTANCES = 60;
const RESTART_SHARE = 0.1;
const KNOWS_RULES = encodeClusterOperation({ type: "knowRules", rules: EXECUTION_RULES });

/**
 * Executes about so many operations; gives the first fault.
 *
 * @param done is told each kind of operation of the cluster that was not refused, as far as one member has ordered it
 */
export async function fuzzInstances(
  seed: number,
  count: number,
  done: (type: string) => void = () => {},
): Promise<ExecutionFault | undefined> {
  const prng = new Prng(seed);
  const operations = new Operations(prng);
  const ofCluster = await ClusterOperations.create(prng, operations);
  for (let executed = 0; executed < count;) {
    const genesis = testMembership(prng.pick([4, 4, 7]));
    const rules = prng.chance(0.5) ? EXECUTION_RULES : prng.between(1, EXECUTION_RULES);
    const members = [0, 1].map((number) => new Executor(genesis, number, rules, done));
    const [first, second] = members as [Executor, Executor];
    let timeMs = WALL_START_MS;
    for (let cid = 1; cid <= INSTANCES && members.every(({ isMember }) => isMember); cid++) {
      timeMs += prng.pick([1, 1, 500, 3_000, 11_000]);
      operations.revision = first.store.revision;
      const { membership } = first;
      const forge = new Forge(membership, hasher);
      const draw = (origin: number): Uint8Array => {
        if (prng.chance(0.5)) return prng.chance(0.5) ? operations.next() : ofCluster.broadcast(timeMs);
        const bytes = ofCluster.next(first.cluster, origin);
        // Where all say that they know newer rules a member stops, and rightly.
        return origin < CORRECT && bytes[0] === KNOWS_RULES[0] ? KNOWS_RULES : bytes;
      };
      const bundles = Array.from({ length: prng.between(1, 6) }, (_, index) => {
        const origin = prng.below(membership.n);
        const drawn = Array.from({ length: prng.between(1, 3) }, () => draw(membership.numberOf(origin)));
        return forge.bundle(origin, index + 1, { operations: drawn.filter(({ length }) => length > 0) });
      });
      const { value, digest } = forge.value(bundles, { cid, timestampMs: timeMs });
      const decoded = bundles.map(({ encoded }) => decodeBundle(hasher, membership.digest, encoded));
      const batch = decoded.flatMap((bundle) => bundle.operations);
      executed += batch.length;
      try {
        const hashes = members.map((member) => member.execute({ cid, digest, value, bundles: decoded }));
        if (hashes[0] !== hashes[1]) throw new Error("the same instance was executed in two ways");
        if (second.isMember && prng.chance(RESTART_SHARE)) second.start();
      } catch (error) {
        return { what: (error as Error).stack ?? String(error), batch: batch.map(toHex) };
      }
    }
  }
  return undefined;
}

type Instance = Pick<DecidedEntry, "cid" | "digest" | "value" | "bundles">;

/** When checkpoints are made is nothing that operations are judged by, and execution-fuzzer.ts compares roots. */
const NO_CHECKPOINTS = {
  count: () => false,
  bringForward() {},
  since: { instances: 0, sizeBytes: 0 },
} satisfies Partial<Checkpoints> as unknown as Checkpoints;

/** The parts of a replica that execute, without agreement before them. */
class Executor {
  store!: Store;
  cluster!: ClusterState;
  membership!: Membership;
  readonly #engine = new MemoryEngine();
  readonly #outputs = new Outputs();
  readonly #genesis: Membership;
  readonly #number: number;
  readonly #firstRules: number;
  readonly #done: (type: string) => void;
  #execution!: Execution;
  /** The operations of each own bundle of the instance, and all of them by the ids under which they are answered. */
  #own: readonly Bundle[] = [];
  #asked: Uint8Array[] = [];

  constructor(genesis: Membership, number: number, firstRules: number, done: (type: string) => void) {
    this.#genesis = genesis;
    this.#number = number;
    this.#firstRules = firstRules;
    this.#done = done;
    this.start();
  }

  /** Whether it is still in the place of its number: operators may sign a damaged change that puts it elsewhere, or out. */
  get isMember(): boolean {
    return this.membership.placeOf(this.#number) === this.#number;
  }

  /** Takes up what its engine holds. */
  start(): void {
    this.store = new Store({ engine: this.#engine, hasher });
    this.#enterView();
  }

  #enterView(): void {
    const { store } = this;
    const views = new Views({ genesis: this.#genesis, store, hasher, verifier });
    const { membership } = views.current;
    this.membership = membership;
    if (!this.isMember) return;
    const self = this.#number;
    const core = new Core({
      membership,
      self,
      hasher,
      signer: testSigner(self),
      verifier,
      incarnation: 1,
      options: DEFAULT_OPTIONS,
      application: {} as Application,
    });
    const beginning = { operators: soleOperator(OPERATOR_KEY), settings: {}, rules: this.#firstRules };
    const cluster = new ClusterState({
      membership,
      views,
      store,
      verifier,
      hasher,
      beginning,
      rules: EXECUTION_RULES,
    });
    const parts = { core, store, hasher, cluster, answer() {} };
    this.cluster = cluster;
    this.#execution = new Execution({
      trail: new WriteTrail(core, store, hasher),
      ...parts,
      outputs: this.#outputs,
      checkpoints: NO_CHECKPOINTS,
      broadcasts: new Broadcasts({ ...parts, bundling: {} as Bundling, failed() {} }),
      arrived: (seq) => {
        const { operations } = this.#own.find((bundle) => bundle.seq === seq)!;
        return { ids: operations.map((bytes) => this.#asked.push(bytes) - 1), sentAtMs: 0 };
      },
      answerCluster: (id, { refusal }) => {
        if (refusal === undefined) this.#done(decodeClusterOperation(this.#asked[id]!).type);
      },
      paying: (_, execute) => execute(),
      giveUp() {},
      chosen() {},
      executed() {},
      lost() {},
    });
    this.#execution.load();
  }

  /** Returns the hash of all executions so far. */
  execute(instance: Instance): string {
    this.#outputs.begin([]);
    this.#own = instance.bundles.filter(({ origin }) => origin === this.#number);
    this.#asked = [];
    const endsView = this.cluster.endsView(instance.bundles, instance.value.timestampMs);
    this.#execution.decided(instance as DecidedEntry, 0);
    this.#execution.run(() => true);
    const { executionHash } = this.#execution.report();
    if (endsView !== (this.cluster.nextView !== undefined)) {
      throw new Error(`it was foreseen that the view ${endsView ? "ends" : "goes on"}`);
    }
    if (endsView) this.#enterView();
    return toHex(executionHash);
  }
}
