/**
 * Operations of the cluster itself, and requests to all masters, that a liar can order. The fuzzer has all keys, so that it gets
 * behind the checks of signatures: what it signs is right, or damaged before it is signed, or after.
 */

import * as fc from "fast-check";
import { concatBytes } from "../../src/base/bytes.ts";
import type { Prng } from "../../src/base/prng.ts";
import { againstQuorum, type Evidence, inContext, withExhibit } from "../../src/consensus/evidence.ts";
import type { SignedStatement } from "../../src/consensus/fault.ts";
import type { Membership } from "../../src/consensus/membership.ts";
import { encodeStopDataBody } from "../../src/consensus/messages.ts";
import {
  acceptStatement,
  checkpointStatement,
  stopDataStatement,
  successorStatement,
  writeStatement,
} from "../../src/consensus/statements.ts";
import * as arbitrary from "../../src/consensus/test-arbitraries.test.ts";
import { type Context, MISFITS } from "../../src/consensus/unfit-values.ts";
import { decodeValue, encodeValue, valueDigest } from "../../src/consensus/value.ts";
import { encodeBroadcast } from "../../src/replica/broadcast-request.ts";
import { type ClusterOperation, encodeClusterOperation } from "../../src/replica/cluster-operation.ts";
import { type ClusterState, EXECUTION_RULES } from "../../src/replica/cluster-state.ts";
import { encodeExecutionChoice } from "../../src/replica/execution-choice.ts";
import { encodeSettingsChange, SETTINGS } from "../../src/replica/settings.ts";
import type { Operators, SignedChange } from "../../src/replica/signed-change.ts";
import { OPERATOR, testHasher, testSigner } from "../../src/replica/testing/cluster.ts";
import { operatorsOf, signWith, viewChange } from "../../src/replica/testing/operator.ts";
import { decodeViewChange, encodeViewChange } from "../../src/replica/view-change.ts";
import { damaged } from "./damage.ts";
import type { Operations } from "./operations.ts";

/** The members with the first numbers are correct: nobody has their keys, and no change removes them. */
export const CORRECT = 2;
const NUMBERS = [0, 1, 1, 2, 2, 3, 7, 255, 2 ** 32, Number.MAX_SAFE_INTEGER];
const SAMPLES = 20;
/** A member's key is one byte here, and those of the operators begin behind this. */
const NUMBER_MAX = 150;

export class ClusterOperations {
  readonly #prng: Prng;
  readonly #operations: Operations;
  readonly #values: readonly Uint8Array[];
  readonly #reports: readonly Uint8Array[];

  static async create(prng: Prng, operations: Operations): Promise<ClusterOperations> {
    const drawn = { seed: prng.u32(), numRuns: SAMPLES };
    const values = await fc.sample(
      arbitrary.value.map((value) => encodeValue(value).slice()),
      drawn,
    );
    const reports = await fc.sample(
      arbitrary.stopDataBody.map((body) => encodeStopDataBody(body).slice()),
      drawn,
    );
    return new ClusterOperations(prng, operations, values, reports);
  }

  private constructor(prng: Prng, operations: Operations, values: Uint8Array[], reports: Uint8Array[]) {
    this.#prng = prng;
    this.#operations = operations;
    this.#values = values;
    this.#reports = reports;
  }

  /** The bytes of an operation of the cluster that the member with this number orders, damaged or not. */
  next(cluster: ClusterState, origin: number): Uint8Array {
    return this.#perhapsDamaged(encodeClusterOperation(this.#operation(cluster, origin)));
  }

  /** A request to all masters around any bytes; there are few names, so that copies meet. */
  broadcast(timeMs: number): Uint8Array {
    const prng = this.#prng;
    const sentAtMs = prng.chance(0.9) ? timeMs - (timeMs % 2_000) : prng.pick(NUMBERS);
    const name = { client: new Uint8Array(16), number: prng.below(2), sentAtMs };
    const caller = { name: prng.pick(["root", "alice", ""]), authRevision: prng.pick(NUMBERS) };
    const noop = { type: "noop" } as const;
    const operation = prng.chance(0.7) ? noop : ({ type: "asUser", caller, operation: noop } as const);
    // A noop is one byte, the last.
    const head = encodeBroadcast({ type: "broadcast", name, operation }).subarray(0, -1);
    return this.#perhapsDamaged(concatBytes([head, this.#operations.next()]));
  }

  #perhapsDamaged(bytes: Uint8Array): Uint8Array {
    return this.#prng.chance(0.75) ? bytes.slice() : new Uint8Array(damaged(this.#prng, Buffer.from(bytes)));
  }

  #operation(cluster: ClusterState, origin: number): ClusterOperation {
    const prng = this.#prng;
    const { membership } = cluster.views.current;
    const { clusterId } = membership;
    switch (prng.below(12)) {
      case 0:
        return { type: "askCheckpoint" };
      case 1:
      case 2:
        return { type: "knowRules", rules: prng.chance(0.7) ? EXECUTION_RULES : prng.pick(NUMBERS) };
      case 3: {
        const name = prng.pick(["quotaBytes", "maxTxnOps"] as const);
        const { min, max } = SETTINGS[name];
        const values = { [name]: prng.pick([min - 1, min, min + 1, max, max + 1]) };
        const change = encodeSettingsChange({ clusterId, version: cluster.version + prng.below(3), values });
        return { type: "changeSettings", ...this.#signed(change, cluster.operators) };
      }
      case 4: {
        const choice = { clusterId, cid: prng.pick(NUMBERS), executionHash: this.#digest() };
        return { type: "chooseExecution", ...this.#signed(encodeExecutionChoice(choice), cluster.operators) };
      }
      case 5:
        return { type: "moveLeader", regency: prng.pick(NUMBERS), target: prng.pick([0, 1, 2, 3, 4, 255]) };
      case 6: {
        const viewId = prng.chance(0.8) ? membership.viewId - prng.below(2) : prng.pick(NUMBERS);
        const [before, after] = [viewId - 1, viewId].map(
          (id) => (cluster.views.withId(id) ?? membership).digest,
        );
        const ownSignature = testSigner(origin).sign(successorStatement(before!, after!));
        return { type: "witness", viewId, ownSignature };
      }
      case 7:
        return { type: "changeMembers", ...this.#viewChange(cluster) };
      default:
        return {
          type: "convict",
          evidence: this.#evidence(
            cluster.views.withId(prng.between(1, membership.viewId + 3)) ?? membership,
          ),
        };
    }
  }

  #signed(change: Uint8Array, inForce: Operators, next: Operators = inForce): SignedChange {
    // Operators may have signed a damaged change, with a key that nobody has.
    const whole = [...inForce.publicKeys, ...next.publicKeys].filter((key) =>
      key.every((byte) => byte === key[0]),
    );
    const keys = whole.map((key) => key[0]!);
    const signers = keys.filter(() => this.#prng.chance(0.9));
    return signWith(signers, this.#perhapsDamaged(change), inForce, next);
  }

  #viewChange({ views, operators }: ClusterState): SignedChange {
    const prng = this.#prng;
    const { membership } = views.current;
    const staying = membership.members
      .map((_, place) => membership.numberOf(place))
      .filter((number) => number < CORRECT || prng.chance(0.85));
    let unused = views.masters.size;
    while (unused < NUMBER_MAX && views.lastOf(unused) !== undefined) unused++;
    const coming = [...membership.learners, unused].filter(() => prng.chance(0.4));
    const learners = coming.filter(() => prng.chance(0.4));
    const voters = [...staying, ...coming.filter((number) => !learners.includes(number))];
    const next = prng.chance(0.7)
      ? operators
      : operatorsOf(prng.between(1, 2), [OPERATOR, OPERATOR + prng.between(1, 3)]);
    const change = decodeViewChange(viewChange(membership, voters, next, learners));
    const expiresAtMs = prng.pick([undefined, undefined, 1, Number.MAX_SAFE_INTEGER]);
    return this.#signed(encodeViewChange({ ...change, expiresAtMs }), operators, next);
  }

  #digest(): Uint8Array {
    return new Uint8Array(32).fill(this.#prng.below(2));
  }

  #evidence(view: Membership): Evidence {
    const prng = this.#prng;
    const member = prng.between(CORRECT, view.n - 1);
    const signed = (statement: Uint8Array, by = member): SignedStatement => {
      const bytes = by === member ? this.#perhapsDamaged(statement) : statement.slice();
      return { member: by, statement: bytes, signature: testSigner(view.numberOf(by)).sign(bytes) };
    };
    const vote = (digest = this.#digest()) => signed(writeStatement(view.digest, 1, 1, digest));
    const accept = () =>
      signed(acceptStatement(view.digest, 1, prng.pick(NUMBERS), this.#digest(), 1, this.#digest()));
    const report = () =>
      signed(stopDataStatement(view.digest, this.#perhapsDamaged(prng.pick(this.#reports))));
    const root = (by: number, fill: number) =>
      signed(checkpointStatement(view.digest, 1, new Uint8Array(32).fill(fill)), by);
    switch (prng.below(6)) {
      case 0: {
        const value = this.#perhapsDamaged(prng.pick(this.#values));
        return withExhibit(vote(valueDigest(testHasher, value)), value);
      }
      case 1:
        return withExhibit(report(), Uint8Array.of(prng.pick([0, 1, 2, 3, 255])));
      case 2: {
        const others = view.members.map((_, place) => place).filter((place) => place !== member);
        const quorum = others.slice(0, view.quorum - prng.below(2)).map((place) => root(place, 0));
        return againstQuorum(root(member, prng.below(2)), quorum);
      }
      case 3: {
        const before = this.#perhapsDamaged(prng.pick(this.#values));
        const previousDigest = valueDigest(testHasher, before);
        const value = encodeValue({ ...decodeValue(prng.pick(this.#values)), previousDigest }).slice();
        const misfit = prng.pick(Object.keys(MISFITS) as Context["misfit"][]);
        const parts = [before, prng.pick(this.#reports)].slice(0, prng.below(3));
        return inContext(vote(valueDigest(testHasher, value)), { misfit, value, parts });
      }
      default: {
        const kinds = [vote, accept, report];
        return { member, first: prng.pick(kinds)(), second: prng.pick(kinds)() };
      }
    }
  }
}
