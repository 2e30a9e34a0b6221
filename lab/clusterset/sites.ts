/** Four sites with a member of one store each. North is hostile: what it tries, and what comes of that, is noted here. */
import assert from "node:assert/strict";
import type { ChildProcess } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { readTlsFiles } from "../../src/cli/tls-files.ts";
import { EtcdClient } from "../../src/client/etcd-client.ts";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { kmmrRpcs } from "../../src/gateway/messages/kmmr-api.ts";
import { runProgram } from "../clients/client.ts";
import type { Cluster, ClusterMember } from "../clusters/cluster.ts";
import { logTail, spawnLogged, stopChild } from "../clusters/processes.ts";
import { STOP_PATIENCE_MS } from "../kubernetes/control-plane.ts";
import { eventually } from "../kubernetes/eventually.ts";

/** In the order of their masters, whose parties are m1 to m4. */
export const SITES = ["west", "east", "south", "north"] as const;
export type Site = (typeof SITES)[number];

const PATIENCE_SECONDS = 120;
/** The goal: another site leads this soon after the hold or lease of a lost one has run out. */
const TAKEOVER_SECONDS = 3;
const PULSE_MS = 20;
/** So long without service is an interruption: more than a change of the leader takes. */
const INTERRUPTION_MS = 3_000;
const KMMR = join(import.meta.dirname, "..", "..", "bin", "kmmr.js");

/** Unmodified programs that work on a store of their own while north attacks them. */
export interface Trial {
  readonly name: string;
  readonly clientTls: boolean;
  /** Why it cannot run on this machine, if it cannot. */
  missing?(): string | undefined;
  /** Throws when anything comes otherwise than docs/clusters.md says. */
  run(sites: Sites): Promise<void>;
}

/** Something that north tries. */
export interface Attack {
  readonly what: string;
  act(): Promise<unknown>;
  /** Whether the honest sites suffer from it, as they see it. */
  harms(): Promise<boolean> | boolean;
  /** The rules in force do not stop it. */
  readonly passes?: boolean;
}

/** Waits until something is so. Throws KubernetesError. */
export async function until(what: string, isSo: () => Promise<boolean> | boolean): Promise<void> {
  await eventually(what, PATIENCE_SECONDS, async () => (await isSo()) || undefined);
}

/** The same, and says so. */
export async function see(what: string, isSo: () => Promise<boolean> | boolean): Promise<void> {
  await until(what, isSo);
  console.log(`ok       ${what}`);
}

/** A program that runs beside. */
export interface Running {
  readonly child: ChildProcess;
  /** The end of what it has printed. */
  output(): string;
}

/** The sites of one trial on one store. */
export class Sites {
  readonly store: Cluster;
  readonly folder: string;
  readonly hasRules: boolean;
  /** What ends with the trial, the last thing first. */
  readonly ending: AsyncDisposableStack = new AsyncDisposableStack();
  readonly outcomes: Map<string, "done" | "refused"> = new Map();
  isGoalMissed = false;
  /** For a put and a get of south, while north attacked. */
  longestWaitMs = 0;

  constructor(store: Cluster, folder: string) {
    this.store = store;
    this.folder = folder;
    this.hasRules = store.name === "kmmr";
    this.ending.defer(() => store.stop());
  }

  member(site: Site): ClusterMember {
    return this.store.members[SITES.indexOf(site)]!;
  }

  /** What points etcdctl or kmmr at the site's own member. */
  flags(site: Site): string[] {
    const files = Object.entries(this.store.tls ?? {}).map(([name, file]) => `--${name}=${file}`);
    return [`--endpoints=${this.member(site).clientUrl}`, ...files];
  }

  client(site: Site): EtcdClient {
    const tls = readTlsFiles(this.store.tls ?? {});
    const client = new EtcdClient(this.member(site).clientUrl, tls, PATIENCE_SECONDS * 1_000);
    this.ending.defer(() => client.close());
    return client;
  }

  /** Starts a program; `name` is that of its log. */
  start(name: string, program: string, parameters: readonly string[], variables = {}): Running {
    const log = join(this.folder, `${name}.log`);
    const child = spawnLogged(log, program, parameters, { ...process.env, ...variables });
    this.ending.defer(() => stopChild(child, STOP_PATIENCE_MS));
    return { child, output: () => logTail(log) };
  }

  /** Writes a file for the trial; gives its path. */
  write(name: string, text: string): string {
    const file = join(this.folder, name);
    writeFileSync(file, text, { mode: 0o600 });
    return file;
  }

  async kmmr(site: Site, ...parameters: readonly string[]): Promise<string> {
    const options = { cwd: this.folder, timeoutMs: PATIENCE_SECONDS * 1_000 };
    const ran = await runProgram(process.execPath, [KMMR, ...parameters, ...this.flags(site)], options);
    assert.equal(ran.code, 0, ran.output);
    return ran.output;
  }

  /** The three honest sites vote, each at its own master; etcd knows no rules. */
  async vote(rules: string): Promise<void> {
    if (!this.hasRules) return;
    const file = this.write("rules.txt", rules);
    assert.match(await this.kmmr("west", "rules", "vote", file), /too few/);
    assert.match(await this.kmmr("east", "rules", "vote", file), /too few/);
    assert.match(await this.kmmr("south", "rules", "vote", file), /in force/);
    console.log("ok       three sites have voted, and the rules are in force");
  }

  /** What `kmmr rules show` says of north at east's master, which has executed all that came before. */
  async #northAtEast() {
    const east = this.client("east");
    await east.call(rpcs.range, { key: "fence" });
    const { parties = [] } = await east.call(kmmrRpcs.parties, {});
    const { denied = 0, usedBytes = 0, shareBytes = 0 } = parties.find(({ name }) => name === "m4")!;
    return { denied, usedBytes, shareBytes };
  }

  /** South writes and reads all the while, and once more afterwards: none of that may fail, or wait long. */
  async #served(meanwhile: () => Promise<void>): Promise<void> {
    const south = this.client("south");
    // Its vote on a document of that name, which no rules can forbid.
    const key = "/kmmr/pulse/m3";
    let isOver = false;
    const pulse = async () => {
      for (let isLast = false; !isLast; await sleep(PULSE_MS)) {
        isLast = isOver;
        const startedMs = performance.now();
        await south.call(rpcs.put, { key });
        await south.call(rpcs.range, { key });
        this.longestWaitMs = Math.max(this.longestWaitMs, performance.now() - startedMs);
      }
    };
    await Promise.all([pulse(), meanwhile().finally(() => (isOver = true))]);
    assert.ok(
      this.longestWaitMs < INTERRUPTION_MS,
      `south has waited for ${Math.round(this.longestWaitMs)} ms`,
    );
  }

  /** Under rules it has to be refused, and north named for it. Without them it has to do harm: else the refusal would show nothing. */
  async attack({ what, act, harms, passes = false }: Attack): Promise<void> {
    assert.ok(!(await harms()), `the harm is there before north tries to ${what}`);
    const outcome = this.hasRules && !passes ? "refused" : "done";
    if (outcome === "refused") {
      const before = await this.#northAtEast();
      await this.#served(() =>
        assert.rejects(act, /permission denied|database space exceeded/, `north could ${what}`),
      );
      const { denied, usedBytes, shareBytes } = await this.#northAtEast();
      assert.ok(
        denied > before.denied || usedBytes >= shareBytes,
        `east does not know that north tried to ${what}`,
      );
      assert.ok(!(await harms()), `north was refused, and still could ${what}`);
    } else {
      await act();
      await until(`the others see that north could ${what}`, harms);
    }
    this.outcomes.set(what, outcome);
    console.log(`${outcome.padEnd(8)} north tries to ${what}`);
  }

  /** Times how long nobody leads once a site is lost, whose hold or lease is of so many seconds. */
  async takeover(seconds: number, anotherLeads: () => Promise<boolean> | boolean): Promise<void> {
    const startedMs = performance.now();
    await until("another site leads", anotherLeads);
    const took = (performance.now() - startedMs) / 1_000;
    const goal = seconds + TAKEOVER_SECONDS;
    // No slow machine explains this.
    assert.ok(took < 2 * goal, `another site leads only after ${took.toFixed(1)} s (goal: ${goal})`);
    this.isGoalMissed ||= took > goal;
    const word = took > goal ? "slow" : "ok  ";
    console.log(
      `${word}     the leading site is lost; another leads after ${took.toFixed(1)} s (goal: ${goal})`,
    );
  }
}
