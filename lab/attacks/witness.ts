/** An honest client beside an attack: writes one key with the others, reads it now and then, and notes all that it is told. */
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { readTlsFiles, type TlsFiles } from "../../src/cli/tls-files.ts";
import { CallError, EtcdClient } from "../../src/client/etcd-client.ts";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import type { Call } from "./history.ts";
import type { Restarts } from "./restarts.ts";

/** A pause after each answer: the client is to notice an attack, not to be one. */
const PAUSE_MS = 10;
const CALL_TIMEOUT_MS = 60_000;
const KEY = "witness";
const VALUE_SIZE_BYTES = 64;
const WRITES_PER_READ = 4;

export class Witness {
  /** The master whose door it uses. */
  readonly member: string;
  readonly calls: Call[] = [];
  readonly #restarts: Restarts;
  readonly #client: EtcdClient;
  /** When each write was answered, and when each call failed, by the clock of the restarts. */
  readonly #answeredAtMs: number[] = [];
  readonly #failedAtMs: number[] = [];
  #running = true;
  #ended: Promise<void> = Promise.resolve();

  constructor(member: string, url: string, tls: TlsFiles | undefined, restarts: Restarts) {
    this.#restarts = restarts;
    this.member = member;
    this.#client = new EtcdClient(url, readTlsFiles(tls ?? {}), CALL_TIMEOUT_MS);
  }

  /** So many writes without a pause, or as many as come before that time: masters are compiled while they work. */
  async warmUp(count: number, deadlineMs: number): Promise<void> {
    for (let i = 0; i < count && performance.now() < deadlineMs; i++) await this.#turn();
  }

  /** `isEager`: without pauses, which hide much of what each write takes longer. */
  start(isEager = false): void {
    this.#ended = this.#work(isEager);
  }

  async stop(): Promise<void> {
    this.#running = false;
    // Ends a call that may never be answered.
    this.#client.close();
    await this.#ended;
  }

  /** Whether another write is answered before that time, of performance.now(). */
  async answersBy(deadlineMs: number): Promise<boolean> {
    const before = this.#answeredAtMs.length;
    while (this.#answeredAtMs.length === before) {
      if (performance.now() > deadlineMs) return false;
      await sleep(20);
    }
    return true;
  }

  async #work(isEager: boolean): Promise<void> {
    while (this.#running) {
      const isAnswered = await this.#turn();
      if (!isEager || !isAnswered) await sleep(PAUSE_MS);
    }
    this.#client.close();
  }

  async #turn(): Promise<boolean> {
    try {
      await this.#write();
      if (this.#answeredAtMs.length % WRITES_PER_READ === 0) await this.#read();
      return true;
    } catch (error) {
      if (!(error instanceof CallError)) throw error;
      this.#note(this.#failedAtMs);
      return false;
    }
  }

  async #write(): Promise<void> {
    const at = this.calls.length;
    const value = `${this.member} ${at}`.padEnd(VALUE_SIZE_BYTES);
    const asked = { kind: "write", fromMs: performance.now(), value } as const;
    this.calls.push({ ...asked, toMs: Number.POSITIVE_INFINITY, revision: 0 });
    const { header } = await this.#client.call(rpcs.put, { key: KEY, value });
    const toMs = performance.now();
    this.calls[at] = { ...asked, toMs, revision: header?.revision ?? 0 };
    this.#note(this.#answeredAtMs);
  }

  async #read(): Promise<void> {
    const fromMs = performance.now();
    const { kvs = [] } = await this.#client.call(rpcs.range, { key: KEY });
    const { value = "", mod_revision: revision = 0 } = kvs[0] ?? {};
    this.calls.push({ kind: "read", fromMs, toMs: performance.now(), value, revision });
  }

  #note(timesMs: number[]): void {
    if (!this.#restarts.isOneDown) timesMs.push(this.#restarts.nowMs);
  }

  /** Calls that ended in an error between two times. */
  failures(fromMs: number, toMs: number): number {
    return this.#failedAtMs.filter((atMs) => atMs >= fromMs && atMs < toMs).length;
  }

  /** Writes a second that were answered between two times. */
  rate(fromMs: number, toMs: number): number {
    const count = this.#answeredAtMs.filter((atMs) => atMs >= fromMs && atMs < toMs).length;
    return (count * 1000) / (toMs - fromMs);
  }

  /** The longest times without an answer, longest first. */
  gapsMs(fromMs: number, toMs: number): number[] {
    const times = [fromMs, ...this.#answeredAtMs.filter((atMs) => atMs > fromMs && atMs < toMs), toMs];
    return times
      .slice(1)
      .map((atMs, index) => atMs - times[index]!)
      .sort((a, b) => b - a);
  }
}

/** Memory that a process holds for itself, in bytes: without files. Undefined when it has ended, or where /proc is not. */
export function heldSizeBytes(pid: number): number | undefined {
  try {
    const kib = /^RssAnon:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1];
    return kib === undefined ? undefined : Number(kib) * 1024;
  } catch {
    return undefined;
  }
}
