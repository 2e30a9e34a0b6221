/** A large backup: what it costs writers, and whether a new cluster that begins with it holds the same. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { figure, timed } from "./figures.ts";
import type { Site } from "./site.ts";
import { CALM_MS, noticed, Writer, type Written } from "./writers.ts";

/** Of a large object of Kubernetes. */
const VALUE_SIZE_BYTES = 8192;
const PUTS_IN_TXN = 32;
/** Writers are looked at before and after the backup, each for about a third of its time. */
const CALM_MS_PER_MIB = 20;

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

/** The machine's speed drifts: so the backup is held against the times on both of its sides. */
function printCost(before: Written, during: Written, after: Written): void {
  const rate = ({ written, seconds }: Written) => Math.round(written / seconds);
  const all = [before, during, after];
  console.log(
    `before, during and after it: ${all.map(rate).join(", ")} writes a second; median ${all.map(({ medianMs }) => medianMs.toFixed(2)).join(", ")} ms`,
  );
  figure("backup: fewer writes", 100 * (1 - (2 * rate(during)) / (rate(before) + rate(after))), "%", 10);
  figure(
    "backup: a write takes longer",
    100 * ((2 * during.medianMs) / (before.medianMs + after.medianMs) - 1),
    "%",
    10,
  );
  noticed("backup", [during], 1);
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
  const calm = () => sleep(Math.max(CALM_MS, sizeMib * CALM_MS_PER_MIB)).then(() => writer.take());
  // The masters still work on what they were filled with.
  await calm();
  const before = await calm();
  const saved = await timed("backup", () =>
    site.ask<Saved>("backup", site.folder, genesis, `--encrypt-to=${recipient}`),
  );
  printCost(before, await writer.take(), await calm());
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
