/** What alerts and panels must show, and the lines that say whether they did. */
import { setTimeout as sleep } from "node:timers/promises";
import type { ClusterMember } from "../clusters/cluster.ts";
import { type Definitions, ownPanel, type Query } from "./definitions.ts";
import { fires, type Move } from "./moves.ts";
import type { Found, Prometheus } from "./prometheus.ts";

/** How long anything may take to show. */
export const PATIENCE_MS = 30_000;

/** Alerts that a busy machine raises by itself. */
const OF_SLOWNESS = /Slow|Durations/;
const OF_LEADERS = /LeadersChange|LeaderChanges/;
/** Alerts and parts of queries that only one of etcd 3.4 and 3.7 has. Any other name must match something. */
const NOT_IN_EVERY_MIXIN: ReadonlySet<string> = new Set([
  // Of 3.7.
  "etcdDatabaseQuotaLowSpace",
  "etcdExcessiveDatabaseGrowth",
  "peer_round_trip_time",
  // Of 3.4.
  "proposals_applied",
  "proposals_committed",
  "proposals_failed",
  "proposals_pending",
]);
/** Alerts of etcd that no fault raises here: by what their expressions read, and why. */
const NEVER_FIRED: readonly (readonly [RegExp, string])[] = [
  [/in_use_in_bytes.*\/.*size_in_bytes/, "KmMR has nothing to defragment: both sizes are the same"],
  [
    /^rate\(etcd_server_leader_changes.*> 3/,
    "it asks for three changes a second, 2,700 in all; etcd has mended it since",
  ],
  [/etcd_http_/, "it is about the API v2, which KmMR does not have, nor its series"],
];

/** What a fault shows in. */
export interface Signs {
  /** By name. */
  readonly alerts?: readonly string[];
  /** What queries of etcd's board do, by a part of them: their titles differ from version to version. */
  readonly etcdBoard?: Readonly<Record<string, Move>>;
  /** What queries of our board do, by title. */
  readonly board?: Readonly<Record<string, Move>>;
  /** Series that name another master do not count. */
  readonly about?: ClusterMember;
  /** Rates are over so many seconds, as on a board that shows a short time. */
  readonly rateSeconds?: number;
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
  console.log(`${word.padEnd(5)} ${what}`);
}

function whyNeverFired({ expression }: Query): string | undefined {
  return NEVER_FIRED.find(([pattern]) => pattern.test(expression))?.[1];
}

function isAbout({ name, clientUrl }: ClusterMember, { labels }: Found): boolean {
  const { host } = new URL(clientUrl);
  // Beside a member, the instance is who says so.
  return labels.member === undefined ? (labels.instance ?? host) === host : labels.member === name;
}

/** The highest value. */
function shown(found: readonly Found[]): string {
  const values = found.map(({ value }) => value).filter((value) => !Number.isNaN(value));
  return values.length === 0 ? "nothing" : `${Number(Math.max(...values).toPrecision(3))}`;
}

export class Checks {
  problems = 0;
  /** What this machine could not try. */
  skips = 0;
  readonly #prometheus: Pick<Prometheus, "ask">;
  readonly #alerts: readonly Query[];
  readonly #panels: readonly Query[];
  readonly #etcd: Definitions;
  /** All alerts and panels of which no line has said yet what they do in a fault. */
  readonly #untried: Set<Query>;

  /** `etcd` is empty where there is no mixin. */
  constructor(prometheus: Pick<Prometheus, "ask">, own: Definitions, etcd: Definitions) {
    this.#prometheus = prometheus;
    this.#alerts = [...own.alerts, ...etcd.alerts];
    this.#panels = [...own.panels, ...etcd.panels];
    this.#etcd = etcd;
    this.#untried = new Set([...this.#alerts, ...this.#panels]);
  }

  report(what: string, isRight: boolean): void {
    if (!isRight) this.problems += 1;
    say(isRight ? "ok" : "WRONG", what);
  }

  skip(what: string): void {
    this.skips += 1;
    say("--", `SKIPPED: ${what}`);
  }

  /** 1 when something is wrong; else 2 when something was skipped. */
  get exitCode(): number {
    if (this.problems > 0) return 1;
    return this.skips > 0 ? 2 : 0;
  }

  #notInMixin(name: string): void {
    if (this.#etcd.alerts.length === 0) return;
    if (NOT_IN_EVERY_MIXIN.has(name))
      say("--", `not tried, for this version of etcd's mixin has none: ${name}`);
    else this.report(`nothing in etcd's mixin matches ${name}`, false);
  }

  #named(names: readonly string[]): Query[] {
    for (const name of names) {
      if (this.#alerts.some((alert) => alert.name === name)) continue;
      if (!name.startsWith("etcd")) throw new Error(`there is no alert ${name}`);
      this.#notInMixin(name);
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

  /** No alert is raised, and for etcd's that is not for want of series. The term tells whether leaders did change. */
  async allIsQuiet(hasTermRisen: () => Promise<boolean>): Promise<void> {
    const read = this.#etcd.alerts.flatMap(
      ({ expression }) => expression.match(/\b(etcd|grpc_server)_\w+/g) ?? [],
    );
    for (const series of new Set(read.filter((name) => !name.startsWith("etcd_http_"))))
      this.report(`etcd's alerts read ${series}`, await this.gives(series));
    for (const { name, title, expression } of this.#alerts) {
      // In steps of a minute so young a cluster has one figure at most, and no increase whatever it counts.
      const isQuiet = !(await this.gives(expression.replace(":1m]", ":1s]")));
      // A busy machine makes the slowest slow; a wrong unit would make them all.
      const ofTheQuickest = expression.replace("quantile(0.99", "quantile(0.1");
      const isBusy = OF_LEADERS.test(name)
        ? await hasTermRisen()
        : OF_SLOWNESS.test(name) && !(await this.gives(ofTheQuickest));
      if (!isQuiet && isBusy) say("busy", `${title}: this machine has much to do`);
      else this.report(`all is well: no ${title}`, isQuiet);
    }
  }

  /** The queries that are meant, and what each has to do. */
  #movesOf({ alerts = [], etcdBoard = {}, board = {} }: Signs): Map<Query, Move> {
    const moves = new Map<Query, Move>();
    for (const alert of this.#named(alerts)) if (whyNeverFired(alert) === undefined) moves.set(alert, fires);
    for (const [part, move] of Object.entries(etcdBoard)) {
      const panels = this.#etcd.panels.filter(({ expression }) => expression.includes(part));
      if (panels.length === 0) this.#notInMixin(part);
      for (const panel of panels) moves.set(panel, move);
    }
    for (const [title, move] of Object.entries(board)) moves.set(ownPanel(this.#panels, title), move);
    return moves;
  }

  /** Causes the fault, and sees each sign come. `goOn` is done again and again meanwhile. */
  async fault(what: string, signs: Signs, cause: () => unknown, goOn?: () => Promise<void>): Promise<void> {
    const { about, aheadMs, rateSeconds } = signs;
    const ask = async ({ expression }: Query): Promise<Found[]> => {
      const asked =
        rateSeconds === undefined ? expression : expression.replaceAll("[5m]", `[${rateSeconds}s]`);
      const found = await this.#prometheus.ask(asked, aheadMs);
      return found.filter((each) => about === undefined || isAbout(about, each));
    };
    const seen = [];
    for (const [query, move] of this.#movesOf(signs)) {
      const before = await ask(query);
      seen.push({ query, move, before, now: before });
    }
    const awaited = new Set(seen);
    await cause();
    await comes(async () => {
      await goOn?.();
      for (const sign of awaited) {
        sign.now = await ask(sign.query);
        if (sign.move.isMade(sign.before, sign.now)) awaited.delete(sign);
      }
      return awaited.size === 0;
    });
    for (const sign of seen) {
      const { query, move, before, now } = sign;
      this.#untried.delete(query);
      this.report(
        `${what}: ${query.title} ${move.words} (${shown(before)} -> ${shown(now)})`,
        !awaited.has(sign),
      );
    }
  }

  /** These alerts are not raised, or cease to be. */
  async quiet(what: string, ...names: readonly string[]): Promise<void> {
    for (const { title, expression } of this.#named(names))
      this.report(`${what}: no ${title}`, await comes(async () => !(await this.gives(expression))));
  }

  /** The fault of these cannot be caused on this machine. */
  notFired(why: string, signs: Signs): void {
    for (const query of this.#movesOf(signs).keys()) {
      this.#untried.delete(query);
      this.skip(`${query.title}: ${why}`);
    }
  }

  /** What was given no fault is wrong, but for alerts of etcd with a reason. */
  finish(): void {
    for (const query of this.#untried) {
      const why = this.#etcd.alerts.includes(query) ? whyNeverFired(query) : undefined;
      if (why === undefined) this.report(`no fault is known for ${query.title}`, false);
      else say("--", `NOT FIRED: ${query.title}: ${why}`);
    }
  }
}
