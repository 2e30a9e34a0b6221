/** A cluster as an operator has it: made and changed by the commands of kmmr alone, each master on a host with files of its own. */
import assert from "node:assert/strict";
import { type ChildProcess, execFile } from "node:child_process";
import { cpSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { readTlsFiles } from "../../src/cli/tls-files.ts";
import { EtcdClient } from "../../src/client/etcd-client.ts";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import type { Host, TlsFiles } from "../clusters/cluster.ts";
import { logTail, spawnLogged, stopChild } from "../clusters/processes.ts";
import { untilServing } from "../clusters/serving.ts";
import type { Network } from "../experiments/network.ts";

/** So long that no slow machine fails by it. */
export const PATIENCE_MS = 180_000;

export interface Master {
  readonly name: string;
  readonly host: Host;
  readonly url: string;
  /** Its /etc/kmmr, with its data in it. */
  readonly folder: string;
  readonly config: string;
  readonly log: string;
  process?: ChildProcess;
}

export class Site {
  /** The members. */
  masters: Master[] = [];
  readonly folder: string;
  /** Path of the command that is installed. */
  command: string;
  /** The process of the last `kmmr` or `ask`. */
  lastCommand: ChildProcess | undefined;
  readonly #network: Network;
  #count = 0;

  constructor(network: Network, folder: string, command: string) {
    mkdirSync(folder);
    this.#network = network;
    this.folder = folder;
    this.command = command;
  }

  /** The operator's. */
  get tls(): TlsFiles {
    const file = (name: string) => join(this.folder, "cluster", "admin", name);
    return { cacert: file("ca.crt"), cert: file("client.crt"), key: file("client.key") };
  }

  get urls(): string[] {
    return this.masters.map(({ url }) => url);
  }

  /** Runs a command where the operator's folder is; gives what it prints as JSON. */
  async kmmr<Answer>(...parameters: readonly string[]): Promise<Answer> {
    const all = [this.command, ...parameters, "--output=json"];
    const running = promisify(execFile)(process.execPath, all, { cwd: this.folder });
    this.lastCommand = running.child;
    return JSON.parse((await running).stdout) as Answer;
  }

  /** The same for one that talks to the masters. */
  ask<Answer>(...parameters: readonly string[]): Promise<Answer> {
    const files = Object.entries(this.tls).map(([name, file]) => `--${name}=${file}`);
    return this.kmmr(...parameters, `--endpoints=${this.urls}`, `--timeout=${PATIENCE_MS}`, ...files);
  }

  /** A host for one more master. */
  async newHost(): Promise<Master> {
    const name = `cp${++this.#count}`;
    const host = await this.#network.add(name, true);
    const folder = join(this.folder, name);
    return {
      name,
      host,
      url: `https://${host.address}:2379`,
      folder,
      config: join(folder, "kmmr.yaml"),
      log: `${folder}.log`,
    };
  }

  /** Makes four masters, and starts none. */
  async init(...options: readonly string[]): Promise<void> {
    for (let i = 0; i < 4; i++) this.masters.push(await this.newHost());
    const hosts = this.masters.map(({ name, host }) => `${name}=${host.address}`);
    await this.kmmr(
      "init",
      `--masters=${hosts}`,
      "--out=cluster",
      "--data-dir=data",
      "--client-listen=0.0.0.0",
      ...options,
    );
    for (const master of this.masters) this.copy(master);
  }

  /** Copies files of a master from the operator's folder to its host. */
  copy({ name, folder }: Master, which = /./): void {
    const from = join(this.folder, "cluster", name);
    cpSync(from, folder, { recursive: true, filter: (path) => path === from || which.test(path) });
  }

  /** Resolves once they serve. */
  async start(masters: readonly Master[] = this.masters): Promise<void> {
    const start = async (master: Master) => {
      const [enter, ...rest] = master.host.enter;
      const child = spawnLogged(master.log, enter, [
        ...rest,
        process.execPath,
        this.command,
        "node",
        "--config",
        master.config,
      ]);
      master.process = child;
      const hasEnded = () => (child.exitCode ?? child.signalCode) !== null;
      await untilServing(master.url, this.tls, PATIENCE_MS, hasEnded).catch((error: Error) =>
        assert.fail(`${master.name} does not serve: ${error.message}\n${logTail(master.log)}`),
      );
    };
    await Promise.all(masters.map(start));
  }

  /** By SIGTERM. */
  async stop(masters: readonly Master[] = this.masters): Promise<void> {
    await Promise.all(masters.map((master) => stopChild(master.process!, PATIENCE_MS)));
  }

  /** Over a new connection. */
  async call<T>(use: (client: EtcdClient) => Promise<T>, { url }: Master = this.masters[0]!): Promise<T> {
    const client = new EtcdClient(url, readTlsFiles(this.tls), PATIENCE_MS);
    return use(client).finally(() => client.close());
  }

  /** The hash of all history up to this revision, which has to be the same at all masters. */
  async hashAt(revision: number): Promise<number | undefined> {
    const ask = async (client: EtcdClient) => {
      // It has come so far then.
      await client.call(rpcs.range, { key: "health" });
      return (await client.call(rpcs.hashKv, { revision })).hash;
    };
    const hashes = await Promise.all(this.masters.map((master) => this.call(ask, master)));
    assert.equal(new Set(hashes).size, 1, `the masters differ at revision ${revision}`);
    return hashes[0];
  }
}
