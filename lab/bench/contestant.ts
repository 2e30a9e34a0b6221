/** A cluster that runs only while it is its turn: what it does in the background would take the other's processor and disk. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Cluster } from "../clusters/cluster.ts";
import { isAlive } from "../clusters/processes.ts";
import { untilServing } from "../clusters/serving.ts";
import { Session, type SessionOptions } from "./session.ts";

/** Links that have timed out meanwhile are made again, and masters replace the leader that was silent for so long. */
const WAKE_MS = 300;
/** For a member to serve, or to end. */
export const PATIENCE_MS = 120_000;

/** Stops the members with SIGSTOP from the moment it is made. */
export class Contestant {
  readonly cluster: Cluster;
  #session: Session | undefined;

  constructor(cluster: Cluster) {
    this.cluster = cluster;
    this.#signal("SIGSTOP");
  }

  /** There is one after `load`. */
  get session(): Session {
    return this.#session!;
  }

  /** Lets it run for this work, which begins when every member serves. */
  async turn<T>(work: (contestant: Contestant) => Promise<T>): Promise<T> {
    this.#signal("SIGCONT");
    try {
      await sleep(WAKE_MS);
      await this.untilServing();
      return await work(this);
    } finally {
      this.#signal("SIGSTOP");
    }
  }

  /** Waits until every member answers a linearizable read. */
  async untilServing(): Promise<void> {
    const { members, tls } = this.cluster;
    const hasEnded = () => members.some(({ pid }) => pid === undefined || !isAlive(pid));
    await Promise.all(members.map(({ clientUrl }) => untilServing(clientUrl, tls, PATIENCE_MS, hasEnded)));
  }

  /** Adds keys until there are so many, each in a revision of its own. */
  async load(options: SessionOptions): Promise<void> {
    const there = this.#session?.keyspace.keys.length ?? 0;
    this.#session?.close();
    this.#session = await Session.open(this.cluster, options);
    await this.#session.preload(() => {}, there);
    await this.#session.verify();
  }

  /** Ends a member, and waits until it is gone. */
  async end(name: string, signal: NodeJS.Signals): Promise<void> {
    const pid = this.cluster.members.find((member) => member.name === name)!.pid!;
    this.cluster.kill(name, signal);
    for (const deadlineMs = performance.now() + PATIENCE_MS; isAlive(pid); await sleep(10)) {
      if (performance.now() > deadlineMs) throw new Error(`${name} does not end on ${signal}`);
    }
  }

  /** Its data is thrown away, so nobody waits for an orderly end. */
  async stop(): Promise<void> {
    this.#session?.close();
    this.#signal("SIGKILL");
    await this.cluster.stop();
  }

  #signal(signal: NodeJS.Signals): void {
    for (const { pid } of this.cluster.members)
      if (pid !== undefined && isAlive(pid)) process.kill(pid, signal);
  }
}
