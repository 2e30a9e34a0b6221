/**
 * The replicas of some masters in one process, with links and disks that take a simulated time: what agreement does then is the
 * same on every machine, however busy that is.
 */

import type { Hasher, Signer, Verifier } from "../../src/base/crypto.ts";
import { Membership } from "../../src/consensus/membership.ts";
import type { ReplicaInput, ReplicaOutput, TraceEvent } from "../../src/replica/contract.ts";
import { soleOperator } from "../../src/replica/signed-change.ts";
import { Succession } from "../../src/replica/succession.ts";
import { timedAs } from "../../src/replica/testing/timed.ts";
import { MemoryEngine } from "../../src/storage/memory-engine.ts";
import type { Operation, OperationResult } from "../../src/store/types.ts";

const TICK_MS = 20;

export interface Key extends Signer {
  readonly publicKey: Uint8Array;
}

export interface Surroundings {
  /** One for each master. */
  readonly keys: readonly Key[];
  readonly verifier: Verifier;
  readonly hasher: Hasher;
  /** How long a message takes that is sent now. */
  readonly linkMs: (from: number, to: number) => number;
  /** How long a sync takes that begins now. */
  readonly diskMs: () => number;
  /** Until a master comes to what it puts off, and a client to its answer. */
  readonly turnMs: number;
  /** Sees all that replicas want done. */
  readonly observe?: (master: number, output: ReplicaOutput) => void;
  readonly trace?: (master: number, event: TraceEvent) => void;
}

interface Event {
  readonly atMs: number;
  readonly run: () => void;
}

export class SimulatedMasters {
  readonly #surroundings: Surroundings;
  readonly #replicas: readonly Succession[];
  /** The next one last. */
  readonly #events: Event[] = [];
  readonly #worksSoon: boolean[];
  readonly #isUp: boolean[];
  /** What clients wait for. */
  readonly #waiting = new Map<number, (result?: OperationResult) => void>();
  #nextId = 1;
  #nowMs = 1_000;

  constructor(surroundings: Surroundings) {
    this.#surroundings = surroundings;
    const { keys, hasher, verifier } = surroundings;
    const members = keys.map(({ publicKey }, i) => ({ name: `m${i}`, id: BigInt(i + 1), publicKey }));
    const genesis = new Membership(1n, 1, members, hasher);
    this.#replicas = keys.map(
      (signer, self) =>
        new Succession({
          timed: timedAs(0),
          genesis,
          self,
          signer,
          verifier,
          hasher,
          engine: new MemoryEngine(),
          incarnation: 1,
          recovery: { records: [], nextSequence: 1, state: "fresh" },
          beginning: { operators: soleOperator(keys[0]!.publicKey), settings: {} },
        }),
    );
    this.#worksSoon = keys.map(() => false);
    this.#isUp = keys.map(() => true);
    for (const self of keys.keys()) {
      for (const peer of keys.keys()) if (peer !== self) this.#step(self, { type: "linkUp", peer });
      this.#tick(self);
    }
  }

  get nowMs(): number {
    return this.#nowMs;
  }

  /** Goes on until this is true. */
  runUntil(isDone: () => boolean): void {
    while (!isDone()) {
      const { atMs, run } = this.#events.pop()!;
      this.#nowMs = atMs;
      run();
    }
  }

  /** Has an operation ordered by way of this master; `done` is called when its client has the answer. */
  submit(self: number, operation: Operation, done: (result?: OperationResult) => void): void {
    // With a deadline, as all of a client's: that takes bytes, and a place in its bundle.
    this.#step(self, { type: "submit", id: this.#expect(done), operation, untilMs: this.#nowMs + 60_000 });
    this.#workSoon(self);
  }

  /** What a linearizable read waits for. */
  fence(self: number, done: () => void): void {
    this.#step(self, { type: "fence", id: this.#expect(done) });
    this.#workSoon(self);
  }

  /** It is gone, and the others see that its connections end. */
  kill(master: number): void {
    this.#isUp[master] = false;
    for (const peer of this.#replicas.keys()) {
      const breakMs = this.#surroundings.linkMs(master, peer);
      if (peer !== master) this.after(breakMs, () => this.#step(peer, { type: "linkDown", peer: master }));
    }
  }

  after(delayMs: number, run: () => void): void {
    const atMs = this.#nowMs + delayMs;
    let place = this.#events.length;
    while (place > 0 && this.#events[place - 1]!.atMs <= atMs) place--;
    this.#events.splice(place, 0, { atMs, run });
  }

  #expect(done: (result?: OperationResult) => void): number {
    const id = this.#nextId++;
    this.#waiting.set(id, done);
    return id;
  }

  #tick(self: number): void {
    this.#step(self, { type: "tick" });
    if (this.#isUp[self]) this.after(TICK_MS, () => this.#tick(self));
  }

  #workSoon(self: number): void {
    if (this.#worksSoon[self]) return;
    this.#worksSoon[self] = true;
    this.after(this.#surroundings.turnMs, () => {
      this.#worksSoon[self] = false;
      this.#step(self, { type: "work" });
    });
  }

  #step(self: number, input: ReplicaInput): void {
    if (!this.#isUp[self]) return;
    const outputs: ReplicaOutput[] = [];
    const now = { monotonicMs: this.#nowMs, wallMs: 1_700_000_000_000 + Math.floor(this.#nowMs) };
    this.#replicas[self]!.step(input, now, outputs);
    const { linkMs, turnMs, observe } = this.#surroundings;
    let sequence = 0;
    for (const output of outputs) {
      observe?.(self, output);
      if (output.type === "send") {
        const [to, bytes] = [output.to, output.bytes.slice()];
        this.after(linkMs(self, to), () => this.#step(to, { type: "message", from: self, bytes }));
      } else if (output.type === "moreWork") this.#workSoon(self);
      else if (output.type === "result" || output.type === "fenced") {
        const done = this.#waiting.get(output.id)!;
        this.#waiting.delete(output.id);
        this.after(turnMs, () => done(output.type === "result" ? output.result : undefined));
      } else if (output.type === "failed") throw new Error(`a request failed: ${output.reason}`);
      else if (output.type === "append" && output.sync) ({ sequence } = output);
      else if (output.type === "trace") this.#surroundings.trace?.(self, output.event);
    }
    if (sequence > 0)
      this.after(this.#surroundings.diskMs(), () => this.#step(self, { type: "durable", sequence }));
  }
}
