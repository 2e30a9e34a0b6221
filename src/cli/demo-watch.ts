/** Watches a running demo from where its clients are: a small load, and whether all masters have the same. */

import { EtcdClient, type TlsMaterial } from "../client/etcd-client.ts";
import { kmmrRpcs } from "../gateway/messages/kmmr-api.ts";
import { differenceText, findingsOf } from "./check.ts";
import { type Agreement, agreementText, compareStates } from "./demo-agreement.ts";
import { DemoLoad, type LoadedMaster, type LoadFigures } from "./demo-load.ts";
import type { DemoScreen } from "./demo-screen.ts";
import { printable } from "./table.ts";

const INTERVAL_MS = 1_000;
/** What the line on how things are looks back on. */
const WINDOW_MS = 10_000;
/** When nothing more has happened for so long, what clients saw of it is told. */
const SETTLED_MS = 5_000;
/** While things happen all the time it is told of so much at once. */
const UNSETTLED_MAX_MS = 30_000;
const CALL_TIMEOUT_MS = 1_000;

/** When the first event of several came, and the last. */
interface Disturbance {
  readonly firstMs: number;
  lastMs: number;
}

export class DemoWatch {
  readonly #screen: DemoScreen;
  readonly #load: DemoLoad;
  readonly #clients: ReadonlyMap<string, EtcdClient>;
  readonly #startedAtMs = performance.now();
  #revision = 0;
  #agreement: Agreement | undefined;
  /** Events whose consequences were not told yet. */
  #disturbed: Disturbance | undefined;
  /** When each master found the newest thing that was told. */
  readonly #foundAtMs = new Map<string, number>();
  #timer: NodeJS.Timeout;
  #running = true;

  constructor(screen: DemoScreen, masters: readonly LoadedMaster[], tls: TlsMaterial) {
    this.#screen = screen;
    this.#load = new DemoLoad(masters, tls);
    this.#clients = new Map(
      masters.map(({ name, clientUrl }) => [name, new EtcdClient(clientUrl, tls, CALL_TIMEOUT_MS)]),
    );
    this.#timer = setTimeout(() => this.#look(), INTERVAL_MS);
  }

  /** Something happened; what clients see of it is told a little later. */
  disturbed(): void {
    const now = performance.now();
    if (this.#disturbed === undefined) this.#disturbed = { firstMs: now, lastMs: now };
    else this.#disturbed.lastMs = now;
  }

  stop(): void {
    this.#running = false;
    clearTimeout(this.#timer);
    this.#load.stop();
    for (const client of this.#clients.values()) client.close();
  }

  async #look(): Promise<void> {
    // Of a moment ago: a master may be behind by what is on its way.
    const { revision } = this.#load;
    if (this.#revision > 0) this.#agreement = await compareStates(this.#clients, this.#revision);
    this.#revision = revision;
    await Promise.all([...this.#clients].map(([name, client]) => this.#tellFindings(name, client)));
    if (!this.#running) return;
    const now = performance.now();
    const disturbed = this.#disturbed;
    const isDue = ({ firstMs, lastMs }: Disturbance) =>
      now - lastMs > SETTLED_MS || now - firstMs > UNSETTLED_MAX_MS;
    if (disturbed !== undefined && isDue(disturbed)) {
      this.#disturbed = undefined;
      this.#screen.event(`${aftermath(this.#load.since(disturbed.firstMs))}; ${this.#agreementText()}`);
    }
    const seconds = Math.min(WINDOW_MS, now - this.#startedAtMs) / 1000;
    const figures = this.#load.since(now - WINDOW_MS);
    const perSecond = figures.written / seconds;
    this.#screen.state(
      `${Math.round(perSecond)} writes/s, ${figures.failed} failed, longest wait ${inSeconds(figures)}; ${this.#agreementText()}`,
      {
        writesPerSecond: Number(perSecond.toFixed(1)),
        failed: figures.failed,
        longestWaitMs: Math.round(figures.longestWaitMs),
        revision: this.#agreement?.revision ?? null,
        states: Object.fromEntries(this.#agreement?.hashes ?? []),
      },
    );
    this.#timer = setTimeout(() => this.#look(), INTERVAL_MS);
  }

  /** What a master found wrong with its own state, once it has put that right. */
  async #tellFindings(name: string, client: EtcdClient): Promise<void> {
    // A master that is down, or an etcd, has nothing to say.
    const reply = await client.call(kmmrRpcs.checkState, { start: false }).catch(() => undefined);
    for (const finding of findingsOf(reply ?? {}, this.#foundAtMs.get(name) ?? 0)) {
      if (!finding.isNew || finding.mendedAt === null) continue;
      this.#foundAtMs.set(name, Date.parse(finding.foundAt));
      const what = finding.differences.map(differenceText).join(", ") || finding.what;
      this.#screen.event(`${name} found what is wrong with its state, and mended it: ${printable(what)}`);
    }
  }

  #agreementText(): string {
    return this.#agreement === undefined ? "states not compared yet" : agreementText(this.#agreement);
  }
}

const inSeconds = ({ longestWaitMs }: LoadFigures): string => `${(longestWaitMs / 1000).toFixed(2)} s`;

/** What clients saw since something happened. */
function aftermath(figures: LoadFigures): string {
  const { written, failed } = figures;
  const how =
    written === 0 ? "no write was answered" : failed === 0 ? "writes went on" : "some writes failed";
  return `${how}: ${failed} failed, longest wait ${inSeconds(figures)}`;
}
