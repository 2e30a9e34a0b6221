/** A large backup: what it costs writers, and whether a new cluster that begins with it holds the same. */

import assert from "node:assert/strict";
import type { ChildProcess } from "node:child_process";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { figure, timed } from "./figures.ts";
import type { Site } from "./site.ts";
import { CALM_MS, noticed, Writer, type Written } from "./writers.ts";

/** Of a large object of Kubernetes. */
const VALUE_SIZE_BYTES = 8192;
const PUTS_IN_TXN = 32;
const RUNNING_MS = 3_000;
const HALTED_MS = 1_000;

interface Saved {
  readonly file: string;
  readonly revision: number;
  readonly root: string;
  readonly sizeBytes: number;
}

/** Room for so much, and for what is written beside it. */
export const quotaFor = (sizeMib: number): string => `--quota-mib=${2 * sizeMib + 2048}`;

async function fill(site: Site, sizeMib: number): Promise<void> {
  let left = (sizeMib * 2 ** 20) / VALUE_SIZE_BYTES;
  const put = () => ({
    request_put: {
      key: `/filled/${left--}`,
      value: `${left} `.repeat(VALUE_SIZE_BYTES / 2).slice(0, VALUE_SIZE_BYTES),
    },
  });
  await Promise.all(
    site.masters.map((master) =>
      site.call(async (client) => {
        while (left > 0) await client.call(rpcs.txn, { success: Array.from({ length: PUTS_IN_TXN }, put) });
      }, master),
    ),
  );
}

/** A machine's speed drifts by more than a backup costs: so that is halted again and again, and held against those moments. */
async function printCost(backup: ChildProcess, writer: Writer): Promise<void> {
  const turns: { readonly running: Written; readonly halted: Written }[] = [];
  while ((backup.exitCode ?? backup.signalCode) === null) {
    const running = await sleep(RUNNING_MS).then(() => writer.take());
    backup.kill("SIGSTOP");
    const halted = await sleep(HALTED_MS)
      .then(() => writer.take())
      .finally(() => backup.kill("SIGCONT"));
    turns.push({ running, halted });
  }
  // Where nothing was written there is no time of a write: the longest wait tells of those.
  const compared = turns.filter(({ running, halted }) => running.written > 0 && halted.written > 0);
  const quartiles = (of: (written: Written) => number) => {
    const all = compared
      .map(({ running, halted }) => 100 * (of(running) / of(halted) - 1))
      .sort((a, b) => a - b);
    return [1, 2, 3].map((quarters) => Math.round(all[Math.floor((all.length * quarters) / 4)]!));
  };
  const [low, middle, high] = quartiles(({ medianMs }) => medianMs);
  figure("backup: fewer writes", -quartiles(({ written, seconds }) => written / seconds)[1]!, "%", 10);
  figure("backup: a write takes longer", middle!, "%", 10);
  console.log(`    in the middle half of ${compared.length} turns: ${low} to ${high} %`);
  noticed(
    "backup",
    turns.flatMap(({ running, halted }) => [running, halted]),
    1,
  );
}

/**
 * Fills the first site, saves it and stops it; then begins the second one with the file.
 * @param load as a Writer takes it
 */
export async function backUp(site: Site, next: Site, sizeMib: number, load: string): Promise<void> {
  await timed(`${sizeMib} MiB written`, () => fill(site, sizeMib));
  const key = join(site.folder, "backup.key");
  const genesis = `--genesis=${join(site.masters[0]!.folder, "genesis.json")}`;
  const { recipient } = await site.kmmr<{ recipient: string }>("backup", "key", key);
  const writer = new Writer(site, load);
  await sleep(CALM_MS);
  await writer.take();
  const [saved] = await Promise.all([
    timed("backup, with its halts", () =>
      site.ask<Saved>("backup", site.folder, genesis, `--encrypt-to=${recipient}`),
    ),
    printCost(site.lastCommand!, writer),
  ]);
  await writer.end();
  assert.ok(saved.sizeBytes > sizeMib * 2 ** 20, `the file has ${saved.sizeBytes} bytes`);
  const hash = await site.hashAt(saved.revision);
  await site.stop();

  const opened = [saved.file, genesis, `--identity=${key}`];
  assert.equal(
    (await timed("verified", () => site.kmmr<Saved>("backup", "verify", ...opened))).root,
    saved.root,
  );
  await next.init(quotaFor(sizeMib));
  await timed("restored", () =>
    next.kmmr("restore", ...opened, "--config", ...next.masters.map(({ config }) => config)),
  );
  await timed("the new masters serve", () => next.start());
  assert.equal(await next.hashAt(saved.revision), hash, "the new cluster holds something else");
  console.log(`old and new masters have the same hash of all history up to revision ${saved.revision}`);
  await next.stop();
}
