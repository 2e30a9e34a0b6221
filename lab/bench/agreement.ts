/**
 * What agreement alone costs a put: the replicas of four masters in one process, with real cryptography and without
 * sockets, disks or clocks. All but the time is the same in every run and on every machine, so that a put which
 * becomes dearer by a message or a signature shows at once (agreement.test.ts).
 */
import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { Session } from "node:inspector/promises";
import { pathToFileURL } from "node:url";
import { NodeHasher, NodeSigner, NodeVerifier } from "../../src/node/crypto.ts";
import type { ReplicaOutput } from "../../src/replica/contract.ts";
import { put } from "../../src/replica/testing/cluster.ts";
import { op } from "../../src/store/test-kit.ts";
import type { Operation, OperationResult } from "../../src/store/types.ts";
import { FORBIDDEN_KEY, RULES, rulesText } from "./many-rules.ts";
import { SimulatedMasters } from "./simulated-masters.ts";

const MASTERS = 4;
const KEYS = 2_000;
const NAMESPACES = 20;
/** Each namespace is written at one master, and each master under another kind of rule. */
const RULES_TEXT = rulesText(
  Array.from(
    { length: NAMESPACES },
    (_, i) => `/registry/pods/namespace-${i}/ ${["only m0", "claim 1000", "hold 20", "any"][i % MASTERS]}`,
  ),
);
/** Beyond this share of the time in these files, where there are no rules, the command exits with 3. */
const UNUSED_SHARE_MAX = 0.03;
const FILES_OF_RULES = /\/src\/store\/(permits|parties|write-rules|authors)\.ts$/;
const VALUE = new Uint8Array(256).fill(118);
/** What things take in the simulated time, about as on one machine with a good disk. */
const LINK_MS = 0.15;
const DISK_MS = 0.6;
const TURN_MS = 0.02;

const KINDS = ["messages", "messageBytes", "signatures", "checks", "hashes", "syncs", "logBytes"] as const;
type Kind = (typeof KINDS)[number];

/** For one put, of all masters together. */
export type AgreementCost = Readonly<Record<Kind | "tookUs", number>>;

/** Four masters; each client writes one key after the other, each time at another master. */
class AgreementRun {
  readonly #counts = Object.fromEntries(KINDS.map((kind) => [kind, 0])) as Record<Kind, number>;
  readonly #masters: SimulatedMasters;
  #begun = 0;
  #answered = 0;
  #wanted = 0;

  constructor(hasRules = false) {
    const [real, checker] = [new NodeHasher(), new NodeVerifier()];
    const keys = Array.from({ length: MASTERS }, () => {
      const key = new NodeSigner(generateKeyPairSync("ed25519").privateKey);
      const sign = (statement: Uint8Array) => this.#counted("signatures", key.sign(statement));
      return { publicKey: key.publicKey, sign };
    });
    this.#masters = new SimulatedMasters({
      keys,
      hasher: { hash: (...parts) => this.#counted("hashes", real.hash(...parts)) },
      verifier: { verify: (...signed) => this.#counted("checks", checker.verify(...signed)) },
      linkMs: () => LINK_MS,
      diskMs: () => this.#counted("syncs", DISK_MS),
      turnMs: TURN_MS,
      observe: (_, output) => this.#count(output),
    });
    if (hasRules) this.#setRules();
  }

  /** Puts them in force by the vote of all. */
  #setRules(): void {
    const ask = (self: number, operation: Operation) => {
      let answer: OperationResult | undefined;
      this.#masters.submit(self, operation, (result) => {
        answer = result;
      });
      this.#masters.runUntil(() => answer !== undefined);
      return answer!.type;
    };
    for (let self = 0; self < MASTERS; self++) {
      assert.notEqual(ask(self, put(`/kmmr/rules/m${self}`, RULES_TEXT)), "error");
    }
    assert.equal(ask(2, put(FORBIDDEN_KEY, "")), "error", "rules are in force");
  }

  #counted<T>(kind: Kind, result: T): T {
    this.#counts[kind]++;
    return result;
  }

  #count(output: ReplicaOutput): void {
    if (output.type === "send") {
      this.#counts.messages++;
      this.#counts.messageBytes += output.bytes.length;
    } else if (output.type === "append") this.#counts.logBytes += output.record.length;
  }

  #begin(): void {
    const number = this.#begun++;
    const key = `/registry/pods/namespace-${number % NAMESPACES}/pod-${number % KEYS}`;
    this.#masters.submit(number % MASTERS, op.put(key, VALUE), (result) => {
      assert.equal(result?.type, "put");
      this.#answered++;
      if (this.#begun < this.#wanted) this.#begin();
    });
  }

  /** Puts so many, and gives what each took. */
  measure(puts: number, clients: number): AgreementCost {
    for (const kind of KINDS) this.#counts[kind] = 0;
    // Nothing here waits. The thread's own time is counted in steps of 4 ms on some kernels.
    const startedMs = performance.now();
    this.#wanted += puts;
    for (let client = 0; client < clients; client++) this.#begin();
    this.#masters.runUntil(() => this.#answered >= this.#wanted);
    const tookMs = performance.now() - startedMs;
    const each = Object.fromEntries(KINDS.map((kind) => [kind, this.#counts[kind] / puts]));
    return { ...(each as Record<Kind, number>), tookUs: (1000 * tookMs) / puts };
  }
}

/** Lets code be compiled and averages settle first; of several measurements the quietest one counts. */
export function measureAgreement(clients: number, puts: number, rounds: number): AgreementCost {
  const run = new AgreementRun();
  run.measure(puts, clients);
  const costs = Array.from({ length: rounds }, () => run.measure(puts, clients));
  return costs.reduce((least, cost) => (cost.tookUs < least.tookUs ? cost : least));
}

/** The share of a put's time that is spent in the code for rules, and in what that calls, by a profile: there is no version without it. */
async function shareOfRules(clients: number, puts: number, hasRules: boolean): Promise<number> {
  const run = new AgreementRun(hasRules);
  run.measure(KEYS, clients);
  const session = new Session();
  session.connect();
  await session.post("Profiler.enable");
  await session.post("Profiler.setSamplingInterval", { interval: 200 });
  await session.post("Profiler.start");
  run.measure(puts, clients);
  const { nodes } = (await session.post("Profiler.stop")).profile;
  session.disconnect();
  const below = new Set<number>();
  let [all, ofRules] = [0, 0];
  // Callers come before those that they call.
  for (const { id, callFrame, hitCount = 0, children = [] } of nodes) {
    all += hitCount;
    if (!below.has(id) && !FILES_OF_RULES.test(callFrame.url)) continue;
    ofRules += hitCount;
    for (const child of children) below.add(child);
  }
  return ofRules / all;
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? "").href) {
  for (const clients of [1, 64]) {
    const cost = measureAgreement(clients, 5_000, 5);
    const figures = Object.entries(cost).map(
      ([name, value]) => `${name} ${value.toFixed(name === "tookUs" ? 0 : 2)}`,
    );
    process.stdout.write(`each put of ${clients} at a time, all ${MASTERS} masters: ${figures.join(", ")}\n`);
    const puts = clients === 1 ? 2_000 : 20_000;
    const [used, unused] = [
      await shareOfRules(clients, puts, true),
      await shareOfRules(clients, puts, false),
    ];
    const [usedPercent, unusedPercent] = [used, unused].map((share) => (100 * share).toFixed(1));
    process.stdout.write(
      `  by a profile the code for rules takes ${usedPercent} % with ${RULES} of them, and without any ${unusedPercent} %\n`,
    );
    if (unused > UNUSED_SHARE_MAX) process.exitCode = 3;
  }
}
