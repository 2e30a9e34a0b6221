/** What alerts and panels must show, and the lines that say whether they did. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Definitions, Query } from "./definitions.ts";
import type { Found, Prometheus } from "./prometheus.ts";

/** How long anything may take to show. */
export const PATIENCE_MS = 30_000;

/** What a busy machine raises by itself. */
const OF_THE_MACHINE = /Slow|Durations|LeadersChange|LeaderChanges/;
/** Alerts of etcd that no fault raises here: by what their expressions read, and why. */
const NEVER_FIRED: readonly (readonly [RegExp, string])[] = [
  [/in_use_in_bytes.*\/.*size_in_bytes/, "KmMR has nothing to defragment: both sizes are the same"],
  [
    /^rate\(etcd_server_leader_changes.*> 3/,
    "it asks for three changes a second, 2,700 in all; etcd has mended it since",
  ],
  [/etcd_http_/, "it is about the API v2, which KmMR does not have, nor its series"],
];

/** What a fault shows in: names of alerts, and parts of the queries of panels. */
export interface Signs {
  readonly alerts: readonly string[];
  readonly panels?: readonly string[];
  /** Asks so far ahead, where an expression looks only at whole minutes. */
  readonly aheadMs?: number;
}

/** Whether it comes about within the patience. */
export async function comes(isThere: () => Promise<boolean>): Promise<boolean> {
  for (const endMs = performance.now() + PATIENCE_MS; performance.now() < endMs; await sleep(500)) {
    if (await isThere()) return true;
  }
  return false;
}

/** A line that is neither right nor wrong. */
export function say(word: string, what: string): void {
  process.stdout.write(`${word.padEnd(5)} ${what}\n`);
}

function whyNeverFired({ expression }: Query): string | undefined {
  return NEVER_FIRED.find(([pattern]) => pattern.test(expression))?.[1];
}

/** Whether a series is new or higher: what a busy machine had raised before proves nothing. */
function hasRisen(before: readonly Found[], now: readonly Found[]): boolean {
  const earlier = new Map(before.map(({ labels, value }) => [JSON.stringify(labels), value]));
  return now.some(({ labels, value }) => value > (earlier.get(JSON.stringify(labels)) ?? -Infinity));
}

export class Checks {
  problems = 0;
  readonly #prometheus: Prometheus;
  readonly #alerts: readonly Query[];
  readonly #panels: readonly Query[];
  /** Alerts of etcd of which no line has said yet whether they fire. */
  readonly #untried: Set<Query>;

  constructor(prometheus: Prometheus, own: Definitions, etcd: Definitions) {
    this.#prometheus = prometheus;
    this.#alerts = [...own.alerts, ...etcd.alerts];
    this.#panels = [...own.panels, ...etcd.panels];
    this.#untried = new Set(etcd.alerts);
  }

  report(what: string, isRight: boolean): void {
    if (!isRight) this.problems += 1;
    say(isRight ? "ok" : "WRONG", what);
  }

  /** Not every mixin has every alert; ours must be there. */
  named(...names: readonly string[]): Query[] {
    for (const name of names.filter((each) => each.startsWith("Kmmr"))) {
      if (!this.#alerts.some((alert) => alert.name === name)) throw new Error(`there is no alert ${name}`);
    }
    return this.#alerts.filter(({ name }) => names.includes(name));
  }

  async gives(expression: string): Promise<boolean> {
    return (await this.#prometheus.ask(expression)).some(({ value }) => !Number.isNaN(value));
  }

  /** Each panel has a number. */
  async panelsShow(when: string): Promise<void> {
    for (const { title, expression } of this.#panels)
      this.report(`${when}: ${title}`, await this.gives(expression));
  }

  /** No alert is raised, and for etcd's that is not for want of series. */
  async allIsQuiet(): Promise<void> {
    const read = [...this.#untried].flatMap(
      ({ expression }) => expression.match(/\b(etcd|grpc_server)_\w+/g) ?? [],
    );
    for (const series of new Set(read.filter((name) => !name.startsWith("etcd_http_"))))
      this.report(`etcd's alerts read ${series}`, await this.gives(series));
    for (const { name, title, expression } of this.#alerts) {
      const isQuiet = !(await this.gives(expression));
      // A busy machine makes the slowest slow; a wrong unit would make them all.
      const ofTheQuickest = expression.replace("quantile(0.99", "quantile(0.1");
      const isBusy =
        OF_THE_MACHINE.test(name) && (ofTheQuickest === expression || !(await this.gives(ofTheQuickest)));
      if (!isQuiet && isBusy) say("busy", `${title}: this machine has much to do`);
      else this.report(`all is well: no ${title}`, isQuiet);
    }
  }

  /** Causes the fault, and sees each sign rise. `goOn` is done again and again meanwhile. */
  async fault(what: string, signs: Signs, cause: () => unknown, goOn?: () => Promise<void>): Promise<void> {
    const alerts = this.named(...signs.alerts).filter((alert) => whyNeverFired(alert) === undefined);
    const panels = this.#panels.filter(({ expression }) =>
      signs.panels?.some((part) => expression.includes(part)),
    );
    const ask = ({ expression }: Query) => this.#prometheus.ask(expression, signs.aheadMs);
    const awaited = new Map<Query, Found[]>();
    for (const query of [...alerts, ...panels]) awaited.set(query, await ask(query));
    await cause();
    await comes(async () => {
      await goOn?.();
      for (const [query, before] of awaited) if (hasRisen(before, await ask(query))) awaited.delete(query);
      return awaited.size === 0;
    });
    for (const alert of alerts) {
      this.#untried.delete(alert);
      this.report(`${what}: ${alert.title} fires`, !awaited.has(alert));
    }
    for (const panel of panels) this.report(`${what}: ${panel.title} rises`, !awaited.has(panel));
  }

  /** These alerts are not raised, or cease to be. */
  async quiet(what: string, ...names: readonly string[]): Promise<void> {
    for (const { title, expression } of this.named(...names))
      this.report(`${what}: no ${title}`, await comes(async () => !(await this.gives(expression))));
  }

  /** The fault of these cannot be caused on this machine. */
  notFired(why: string, names: readonly string[]): void {
    for (const alert of this.named(...names)) {
      this.#untried.delete(alert);
      say("--", `NOT FIRED: ${alert.title}: ${why}`);
    }
  }

  /** An alert of etcd that was given no fault needs a reason. */
  finish(): void {
    for (const alert of this.#untried) {
      const why = whyNeverFired(alert);
      if (why === undefined) this.report(`no fault is known for ${alert.title}`, false);
      else say("--", `NOT FIRED: ${alert.title}: ${why}`);
    }
  }
}
