/**
 * The process of a bare master: KmMR's door, store and log around the bare ordering. It makes no checkpoints, removes no old
 * values, never looks at its data, and cannot be started again. Its one argument is a `BareMasterOptions` in JSON.
 */
import { generateKeyPairSync } from "node:crypto";
import { join } from "node:path";
import { Gateway } from "../../../src/gateway/gateway.ts";
import { LocalBackend } from "../../../src/gateway/testing/local-backend.ts";
import { NodeHasher, NodeSigner } from "../../../src/node/crypto.ts";
import { paceCompiler, setV8Flags } from "../../../src/node/v8-flags.ts";
import { EXECUTION_RULES } from "../../../src/replica/cluster-state.ts";
import { LmdbEngine } from "../../../src/storage/lmdb-engine.ts";
import { openLog } from "../../../src/storage/log.ts";
import { encodeOperation } from "../../../src/store/operation.ts";
import type { Operation, OperationResult } from "../../../src/store/types.ts";
import { onPulse, PULSE_MS } from "../../../src/transport/pulse.ts";
import { BareLinks, type BareLinksOptions } from "./links.ts";
import { BareOrdering, type Bundle } from "./ordering.ts";

export interface BareMasterOptions extends BareLinksOptions {
  readonly clientPort: number;
  readonly dataDir: string;
}

/** Of KmMR's masters while nothing happens. */
const HEARTBEAT_MS = { leader: 100, follower: 400 } as const;

const options = JSON.parse(process.argv[2]!) as BareMasterOptions;
const { self, dataDir } = options;
const fail = (error: unknown) => {
  throw error;
};
setV8Flags();
const hasher = new NodeHasher();
const { log } = openLog(join(dataDir, "log"), { owner: Uint8Array.of(self), onFailure: fail });

/** Orders what the door asks for. */
class BareBackend extends LocalBackend {
  readonly #links = new BareLinks(options, (from, message) => {
    this.#ordering.receive(from, message);
    this.#endTurnLater();
  });
  readonly #ordering: BareOrdering = new BareOrdering({
    self,
    members: options.peerPorts.length,
    hasher,
    signer: new NodeSigner(generateKeyPairSync("ed25519").privateKey),
    send: (to, message) => this.#links.send(to, message),
    log: (records, done) => {
      for (const record of records) this.#logged = log.append(record);
      log.sync(() => {
        done();
        this.#endTurnLater();
      });
    },
    execute: (timeMs, bundles) => this.#execute(timeMs, bundles),
  });
  /** In the order in which their operations were submitted. */
  readonly #callers: ((result: OperationResult) => void)[] = [];
  readonly #listeners: ((revision: number) => void)[] = [];
  #isTurnEndDue = false;
  #logged = 0;

  async open(): Promise<void> {
    this.store.permits.executionRules = EXECUTION_RULES;
    await this.#links.open();
    onPulse(self === 0 ? HEARTBEAT_MS.leader : HEARTBEAT_MS.follower, () => this.#ordering.heartbeat());
    let cutBefore = 0;
    onPulse(PULSE_MS, () => {
      paceCompiler(true, this.#callers.length, performance.now(), log.bufferedBytes);
      // So that segments are used again, as in a log that is no longer young.
      if (cutBefore < log.durableSequence) log.truncateBefore(cutBefore);
      cutBefore = this.#logged;
    });
  }

  override submit(operation: Operation, done: (result: OperationResult) => void): void {
    this.#ordering.submit(encodeOperation(operation));
    this.#callers.push(done);
    this.#endTurnLater();
  }

  override fence(done: (error: undefined) => void): void {
    this.#ordering.fence(() => done(undefined));
    this.#endTurnLater();
  }

  override onRevision(listener: (revision: number) => void): void {
    this.#listeners.push(listener);
  }

  #endTurnLater(): void {
    if (this.#isTurnEndDue || !this.#ordering.hasWork) return;
    this.#isTurnEndDue = true;
    setImmediate(() => {
      this.#isTurnEndDue = false;
      this.#ordering.endTurn();
    });
  }

  #execute(timeMs: number, bundles: readonly Bundle[]): void {
    const { store } = this;
    const results: OperationResult[] = [];
    store.beginBatch(timeMs);
    for (const { origin, operations } of bundles) {
      for (const bytes of operations) {
        const result = store.executeBytes(bytes, origin === self);
        if (origin === self) results.push(result);
      }
    }
    store.takeBatchDigest();
    store.endBatch();
    for (const listener of this.#listeners) listener(store.revision);
    for (const [i, done] of this.#callers.splice(0, results.length).entries()) done(results[i]!);
  }
}

const engine = new LmdbEngine({ path: join(dataDir, "state"), onError: fail });
const backend = new BareBackend({ engine, hasher });
await backend.open();
const listen = { host: "127.0.0.1", port: options.clientPort };
await new Gateway({ backend, listen, logger: console }).listen();
