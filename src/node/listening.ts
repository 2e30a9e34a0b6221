import { setTimeout as sleep } from "node:timers/promises";
import { ConfigError } from "./config.ts";
import { errorCode } from "./folder.ts";
import type { Logger } from "./logger.ts";

/** As short as what clients should notice. */
const RETRY_MS = 20;

/** Says which setting is to blame when an address cannot be listened on. */
export async function listening(key: string, address: string, started: Promise<unknown>): Promise<void> {
  try {
    await started;
  } catch (error) {
    const code = error instanceof Error && "code" in error ? error.code : undefined;
    if (code !== "EADDRINUSE" && code !== "EADDRNOTAVAIL" && code !== "EACCES") throw error;
    const reasons = {
      EADDRINUSE: "another process listens there",
      EADDRNOTAVAIL: "this machine has no such address",
      EACCES: "this user may not listen there",
    };
    throw new ConfigError([`${key}: ${address}: ${reasons[code]}`]);
  }
}

/**
 * Listens for clients. A cluster that takes the place of an etcd gets its port once that was stopped: until then its masters do all
 * but serve.
 */
export async function openDoor(
  door: { listen(): Promise<unknown> },
  takesPlace: boolean,
  logger: Logger,
): Promise<void> {
  for (let isFirst = true; ; isFirst = false) {
    try {
      await door.listen();
      return;
    } catch (error) {
      if (!takesPlace || errorCode(error) !== "EADDRINUSE") throw error;
      if (isFirst)
        logger.warn("another process has the address of client.listen: clients are served once it ends");
      await sleep(RETRY_MS);
    }
  }
}

/** Less than `kmmr status` waits: a master without the others has to say so. */
const HOLD_ALONE_MS = 2_500;
/** One that has made no headway for so long may never catch up, and has to say why. */
const HOLD_STUCK_MS = 10_000;
const HOLD_MAX_MS = 60_000;

/**
 * Keeps clients waiting while a master that has just started catches up. etcd's client sends writes to every master that has greeted
 * it, and repeats none that was refused. Until then it uses the others, or waits.
 */
export async function holdUntilServing(
  door: { hold(isHeld: boolean): void },
  report: () => { readonly serving: boolean; readonly leader: string | null; readonly headway: number },
): Promise<void> {
  door.hold(true);
  const beganMs = performance.now();
  let progress = { headway: report().headway, atMs: beganMs };
  for (let limitMs = HOLD_ALONE_MS; ;) {
    const { serving, leader, headway } = report();
    const nowMs = performance.now();
    // It is not alone, also where leaders change after this.
    if (leader !== null) limitMs = HOLD_STUCK_MS;
    if (headway !== progress.headway) progress = { headway, atMs: nowMs };
    if (serving || nowMs - progress.atMs >= limitMs || nowMs - beganMs >= HOLD_MAX_MS) break;
    await sleep(RETRY_MS, undefined, { ref: false });
  }
  door.hold(false);
}
