/**
 * What the disk gets for a put, by the counter of the device: what the kernel counts for a process is far more
 * (process-usage.ts). The device counts everybody's writes, so it is also looked at while both clusters stand still.
 */
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync, statSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import type { Contestant } from "./contestant.ts";
import { measure } from "./measurement.ts";
import { figuresOf, type Pair, type Run, SETTLE_MS } from "./pair.ts";
import type { Finding } from "./verdict.ts";
import { parseWorkload } from "./workload.ts";

/** Linux counts in these whatever the device has. */
const SECTOR_BYTES = 512;
const SECTORS_WRITTEN_FIELD = 6;
const FOREIGN_SHARE_MAX = 0.05;

/** Of one client, with what the members write for its puts a moment later. */
export async function measureDisk({ folder, options }: Run, pair: Pair): Promise<Finding> {
  const { dev } = statSync(folder);
  const path = `/sys/dev/block/${(dev >>> 8) & 0xfff}:${(dev & 0xff) | ((dev >>> 12) & 0xfff00)}/stat`;
  if (!existsSync(path))
    return {
      name: "disk",
      rounds: [],
      doubt: "no block device counts for TMPDIR: set it to a folder on a disk",
    };
  const written = (): number => {
    execFileSync("sync", ["-f", folder]);
    return SECTOR_BYTES * Number(readFileSync(path, "latin1").trim().split(/\s+/)[SECTORS_WRITTEN_FIELD]);
  };
  const durationMs = options.rounds * options.durationMs;
  const measureOne = async ({ session }: Contestant) => {
    const before = written();
    const { operations, failed } = await measure(session, parseWorkload("put-1"), 1, {
      warmupMs: 0,
      durationMs,
    });
    await sleep(SETTLE_MS);
    return { operations, failed, bytes: written() - before };
  };
  // A young log fills new segments with zeros: one of those in a round is more than all of its puts write.
  const rounds = [];
  while (rounds.length < options.rounds) rounds.push(await pair.each(measureOne));
  const before = written();
  await sleep(SETTLE_MS);
  const foreignBytes = ((written() - before) * (durationMs + SETTLE_MS)) / SETTLE_MS;
  const isQuiet = rounds
    .flatMap((round) => Object.values(round))
    .every(({ bytes }) => foreignBytes <= FOREIGN_SHARE_MAX * bytes);
  return {
    name: "disk",
    ...figuresOf(rounds, ({ bytes, operations }) => bytes / 1000 / Math.max(operations, 1)),
    doubt: isQuiet ? undefined : "others wrote to the same disk",
  };
}
