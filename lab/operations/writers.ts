/** etcd's own client, which writes while something is done to the masters (lab/robustness/steady). */
import assert from "node:assert/strict";
import type { ChildProcess } from "node:child_process";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { spawnBound } from "../clusters/processes.ts";
import { buildClient } from "../robustness/build.ts";
import { figure } from "./figures.ts";
import type { Site } from "./site.ts";

export const STEADY = "--rate=500";
/** Before anything is measured, and between two steps. */
export const CALM_MS = 2_000;

export interface Written {
  readonly written: number;
  /** By their text. */
  readonly failures: Readonly<Record<string, number>>;
  readonly seconds: number;
  readonly medianMs: number;
  readonly longestMs: number;
}

let program: string | undefined;
let count = 0;

export class Writer {
  readonly #site: Site;
  readonly #prefix = `/writer-${count++}`;
  readonly #child: ChildProcess;
  readonly #lines: AsyncIterator<string>;
  #written = 0;

  /** @param load `--rate=N` or `--busy=N` */
  constructor(site: Site, load: string, urls: readonly string[] = site.urls) {
    program ??= buildClient("steady");
    const files = Object.entries(site.tls).map(([name, file]) => `--${name}=${file}`);
    this.#site = site;
    this.#child = spawnBound(program, [load, `--endpoints=${urls}`, `--prefix=${this.#prefix}/`, ...files], {
      stdio: ["pipe", "pipe", "inherit"],
    });
    this.#lines = createInterface(this.#child.stdout!)[Symbol.asyncIterator]();
  }

  /** Tells it who the masters are now. */
  follow(): void {
    this.#child.stdin!.write(`${this.#site.urls}\n`);
  }

  /** The writes since the last time. */
  take(): Promise<Written> {
    this.#child.stdin!.write("\n");
    return this.#next();
  }

  /** The same for the last time. Throws where fewer keys are there than were acknowledged. */
  async end(): Promise<Written> {
    this.#child.stdin!.end();
    const last = await this.#next();
    const own = { key: `${this.#prefix}/`, range_end: `${this.#prefix}0`, count_only: true };
    const { count: there = 0 } = await this.#site.call((client) => client.call(rpcs.range, own));
    assert.ok(
      there > 0 && there >= this.#written,
      `${this.#written} writes were acknowledged, ${there} are there`,
    );
    return last;
  }

  async #next(): Promise<Written> {
    const written = JSON.parse((await this.#lines.next()).value) as Written;
    this.#written += written.written;
    return written;
  }
}

/** Prints what these clients noticed. Throws where a write failed: that is wrong on a slow machine, too. */
export function noticed(what: string, all: readonly Written[], longestSeconds: number): void {
  const failures = all.flatMap((one) => Object.entries(one.failures));
  const failed = failures.reduce((sum, [, times]) => sum + times, 0);
  figure(`${what}: failed`, failed, `of ${all.reduce((sum, one) => sum + one.written, failed)} writes`);
  for (const [text, times] of failures) console.log(`    ${times} times: ${text}`);
  figure(
    `${what}: longest wait`,
    Math.max(...all.map(({ longestMs }) => longestMs)) / 1000,
    "s",
    longestSeconds,
  );
  assert.equal(failed, 0, `${what}: writes failed`);
}

/** Does it while a client that knows all masters writes steadily; afterwards all of them must hold the same. */
export async function underLoad(
  site: Site,
  what: string,
  act: (writer: Writer) => Promise<void>,
): Promise<void> {
  const writer = new Writer(site, STEADY);
  await sleep(CALM_MS);
  await writer.take();
  await act(writer);
  await sleep(CALM_MS);
  noticed(what, [await writer.end()], 1);
  await site.hashAt((await site.call((client) => client.status())).revision);
}
