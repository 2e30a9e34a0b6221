/**
 * The masters of one of upstream's tests, and what cluster.go may do to them. Not a demo of lab/clusters: those cannot be cut
 * off from each other, and take no certificates of others.
 */
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { closeSync, mkdirSync, openSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { freePorts } from "../../../src/cli/free-ports.ts";
import {
  CONFIG_FILE,
  clientUrlOf,
  configText,
  type PlannedMaster,
  writeDeployment,
} from "../../../src/node/deployment.ts";
import { memberEnvironment, memberNodeFlags } from "../../../src/node/v8-flags.ts";
import { unanswered } from "../../clusters/calls.ts";
import type { TlsFiles } from "../../clusters/cluster.ts";
import { handOver, leaderAmong } from "../../clusters/leader.ts";
import { logTail, spawnBound, stopChild } from "../../clusters/processes.ts";
import { untilServing } from "../../clusters/serving.ts";
import { cache } from "./build.ts";
import { Links } from "./links.ts";

const COMMAND = join(import.meta.dirname, "..", "..", "..", "src", "cli", "main.ts");
const LOG_FILE = "log.txt";
const HOST = "127.0.0.1";
const PATIENCE_MS = 60_000;

/**
 * For each size of etcd: how many masters there are, and which stand for each member. The same members are then a quorum as in
 * etcd. Masters that stand for none are extras.
 */
const CASTS: Readonly<Record<number, { readonly count: number; readonly members: readonly number[][] }>> = {
  1: { count: 4, members: [[0, 1, 2, 3]] },
  2: {
    count: 4,
    members: [
      [0, 2],
      [1, 3],
    ],
  },
  3: { count: 4, members: [[0], [1], [2]] },
  5: { count: 7, members: [[0], [1], [2], [3], [4]] },
};

interface Wish {
  readonly size: number;
  /** 0 for the usual one. */
  readonly quotaBytes: number;
  /** Keys of the masters' configs. */
  readonly settings: Readonly<Record<string, number>>;
  /** Of server and client alike. */
  readonly tls?: TlsFiles;
}

/** One cluster at a time. Members are named by their places in the test's list. */
export class Stage {
  readonly #folder: string;
  readonly #links = new Links();
  readonly #running = new Map<number, ChildProcess>();
  #members: readonly number[][] = [];
  #urls: readonly string[] = [];
  #tls: TlsFiles | undefined;

  constructor(folder: string) {
    this.#folder = folder;
  }

  /** Starts a new cluster and waits until all serve. Each member has a spare address for its bridge. */
  async begin({ size, quotaBytes, settings, tls }: Wish) {
    await this.end();
    rmSync(this.#folder, { recursive: true, force: true });
    mkdirSync(this.#folder);
    const { count, members } = CASTS[size]!;
    const ports = [...(await freePorts(3 * count + size))];
    const masters = Array.from(
      { length: count },
      (_, index): PlannedMaster => ({
        name: `m${index}`,
        host: HOST,
        listenHost: HOST,
        clientListenHost: HOST,
        dataDir: "data",
        peerPort: ports.pop()!,
        clientPort: ports.pop()!,
      }),
    );
    const files = tls && {
      "client.caFile": tls.cacert,
      "client.certFile": tls.cert,
      "client.keyFile": tls.key,
    };
    const deployment = {
      masters,
      clientTls: tls !== undefined,
      quotaBytes: quotaBytes || undefined,
      settings: new Map(Object.entries({ ...settings, ...files }).map(([key, value]) => [key, `${value}`])),
    };
    const genesis = await writeDeployment(this.#folder, deployment);
    this.#members = members;
    this.#urls = masters.map((master) => clientUrlOf(master, deployment.clientTls));
    this.#tls = tls;
    // A member alone is cut off from nobody.
    for (const [index, master] of size === 1 ? [] : masters.entries()) {
      const hidden = { ...master, peerPort: ports.pop()! };
      writeFileSync(join(this.#folder, master.name, CONFIG_FILE), configText(hidden, deployment));
      await this.#links.add(index, master.peerPort, hidden.peerPort);
    }
    await Promise.all(masters.map((_, index) => this.#start(index)));
    await Promise.all(
      this.#urls.map((url, master) => untilServing(url, tls, PATIENCE_MS, () => this.#throwIfEnded(master))),
    );
    return members.map((_, index) => ({
      id: genesis.members[index]!.id.toString(16),
      address: `${HOST}:${masters[index]!.clientPort}`,
      spareAddress: `${HOST}:${ports.pop()}`,
      peerUrl: `https://${HOST}:${masters[index]!.peerPort}`,
    }));
  }

  /** Returns when its port is open: it may have no quorum. */
  async #start(master: number): Promise<void> {
    const folder = join(this.#folder, `m${master}`);
    const parameters = [...memberNodeFlags(), COMMAND, "node", `--config=${join(folder, CONFIG_FILE)}`];
    const log = openSync(join(folder, LOG_FILE), "a");
    // With these flags and this environment a master need not start twice.
    const env = { NODE_COMPILE_CACHE: join(cache, "..", "compile"), ...memberEnvironment() };
    const child = spawnBound(process.execPath, parameters, {
      stdio: ["ignore", log, log],
      env,
      detached: true,
    });
    closeSync(log);
    this.#running.set(master, child);
    while (!(await isOpen(this.#urls[master]!))) {
      this.#throwIfEnded(master);
      await sleep(25);
    }
  }

  #throwIfEnded(master: number): false {
    const child = this.#running.get(master);
    if (child?.exitCode === null && child.signalCode === null) return false;
    throw new Error(`a master has ended: ${logTail(join(this.#folder, `m${master}`, LOG_FILE))}`);
  }

  /** Gives whether the member ran. */
  async stop(member: number): Promise<boolean> {
    const masters = this.#members[member]!.filter((master) => this.#running.has(master));
    await Promise.all(masters.map((master) => this.#stop(master, PATIENCE_MS)));
    this.#placeExtras();
    return masters.length > 0;
  }

  #stop(master: number, patienceMs: number): Promise<void> {
    const child = this.#running.get(master)!;
    this.#running.delete(master);
    return stopChild(child, patienceMs);
  }

  async restart(member: number): Promise<void> {
    await Promise.all(this.#members[member]!.map((master) => this.#start(master)));
    this.#placeExtras();
  }

  /** They are cut off while no quorum runs: a member that a test wants to be behind would else catch up from them. */
  #placeExtras(): void {
    const running = this.#members.filter((_, member) => this.#running.has(member));
    for (const [master, { pid }] of this.#running) {
      if (this.#members.flat().includes(master)) continue;
      if (2 * running.length > this.#members.length) this.#links.mend(master);
      else this.#links.cut(master, pid!);
    }
  }

  cut(member: number): void {
    for (const master of this.#members[member]!) this.#links.cut(master, this.#running.get(master)!.pid!);
  }

  mend(member: number): void {
    for (const master of this.#members[member]!) this.#links.mend(master);
  }

  /** Waits until one of these members leads, and gives its place among them. A master that no test can ask hands over to them. */
  async leader(members: readonly number[]): Promise<number> {
    const urls = members.map((member) => this.#urls[member]!);
    const unseen = this.#urls.slice(this.#members.length);
    const heir = members.find((member) => this.#running.has(member))!;
    for (const endMs = performance.now() + PATIENCE_MS; performance.now() < endMs; await sleep(50)) {
      const place = await leaderAmong(urls, this.#tls);
      if (place >= 0) return place;
      const leaderUrl = unseen[await leaderAmong(unseen, this.#tls)];
      if (leaderUrl !== undefined) await handOver(leaderUrl, this.#urls[heir]!, this.#tls).catch(unanswered);
    }
    throw new Error("none of these members leads");
  }

  /** Kills what runs. */
  async end(): Promise<void> {
    await Promise.all([...this.#running.keys()].map((master) => this.#stop(master, 0)));
    this.#links.clear();
  }
}

function isOpen(url: string): Promise<boolean> {
  const socket = connect(Number(new URL(url).port), HOST);
  return once(socket, "connect")
    .then(
      () => true,
      () => false,
    )
    .finally(() => socket.destroy());
}
