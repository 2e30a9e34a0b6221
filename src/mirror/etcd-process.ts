/** An etcd of one member on this machine, which only this process writes to. */
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { EtcdClient } from "../client/etcd-client.ts";
import { NEW_DATA_FOLDER } from "../node/mirror-files.ts";

const NAME = "mirror";
/** There are no others, so that nobody ever connects there. */
const PEER_URL = "http://127.0.0.1:1";
/** In its folder. etcd hands everything to whoever speaks as a member, and to a port all users of this machine can. */
const PEER_SOCKET = "unix://peer.sock";
const START_TIMEOUT_MS = 30_000;
const STOP_PATIENCE_MS = 2_000;
/** To be compared it goes through all that it has. */
const CALL_TIMEOUT_MS = 60_000;
const LOOK_MS = 50;
/** It must take whatever the masters have taken: a revision may be the end of a lease with very many keys. */
const REQUEST_MAX_BYTES = 64 * 2 ** 20;
const TXN_OPERATIONS_MAX = 2 ** 20;
const QUOTA_BYTES = 2 ** 40;
/**
 * By itself etcd keeps 10,000 requests and more in its log, and half as many in its memory, for members that there are not here. Each
 * may have megabytes, on the master's disk and within the master's limit.
 */
const SNAPSHOT_COUNT = 100;

/** It takes the next file of its log ahead when it starts, and gives that back at its end. */
export const LOG_FILE_BYTES: number = 64 * 2 ** 20;

/** An etcd that does not start, or a program that is none; the message has what it said. */
export class EtcdProcessError extends Error {
  override name = "EtcdProcessError";
}

export class EtcdProcess {
  readonly #program: string;
  readonly #folder: string;
  #child: ChildProcess | undefined;

  /** @param folder for data and socket; nobody but its owner may enter it, for it holds every Secret */
  constructor(program: string, folder: string) {
    this.#program = program;
    this.#folder = folder;
  }

  /** Where etcdctl finds it, too. */
  get endpoint(): string {
    return `unix://${join(this.#folder, "client.sock")}`;
  }

  get #data(): string {
    return join(this.#folder, "data");
  }

  get hasData(): boolean {
    return existsSync(this.#data);
  }

  /** Makes its folder, and ends one that outlived a master that was killed: it would keep its data to itself. */
  prepare(): void {
    mkdirSync(this.#folder, { recursive: true, mode: 0o700 });
    const file = join(this.#folder, "pid");
    try {
      const pid = Number(readFileSync(file, "utf8"));
      // The id may be somebody else's by now.
      if (readFileSync(`/proc/${pid}/cmdline`, "latin1").includes(this.#data)) process.kill(pid, "SIGKILL");
    } catch {
      // There is none.
    }
  }

  /** Puts a snapshot in the place of its data, while it does not run. Throws EtcdProcessError. */
  async restore(file: string): Promise<void> {
    const fresh = join(this.#folder, NEW_DATA_FOLDER);
    // Elsewhere than in the master's own turn: to remove large files takes time.
    await rm(fresh, { recursive: true, force: true });
    const members = ["--name", NAME, "--initial-cluster", `${NAME}=${PEER_URL}`];
    const parameters = ["snapshot", "restore", file, "--data-dir", fresh, ...members];
    const program = join(dirname(this.#program), "etcdutl");
    try {
      const restoring = promisify(execFile)(program, [
        ...parameters,
        "--initial-advertise-peer-urls",
        PEER_URL,
      ]);
      this.#child = restoring.child;
      await restoring;
    } catch (error) {
      await rm(fresh, { recursive: true, force: true });
      throw new EtcdProcessError(`${program}: ${(error as Error).message}`);
    }
    await rm(this.#data, { recursive: true, force: true });
    renameSync(fresh, this.#data);
  }

  /** Starts it, and resolves once it answers. Throws EtcdProcessError. */
  async start(): Promise<EtcdClient> {
    // One may be left of a start that failed half way, as on a full disk.
    await this.stop();
    rmSync(join(this.#folder, "client.sock"), { force: true });
    const flags = [
      `--name=${NAME}`,
      `--data-dir=${this.#data}`,
      `--listen-client-urls=${this.endpoint}`,
      // Before 3.7 it names no socket by its path here.
      `--advertise-client-urls=${PEER_URL}`,
      `--listen-peer-urls=${PEER_SOCKET}`,
      `--initial-advertise-peer-urls=${PEER_URL}`,
      `--initial-cluster=${NAME}=${PEER_URL}`,
      `--max-request-bytes=${REQUEST_MAX_BYTES}`,
      `--max-txn-ops=${TXN_OPERATIONS_MAX}`,
      `--quota-backend-bytes=${QUOTA_BYTES}`,
      `--snapshot-count=${SNAPSHOT_COUNT}`,
      "--log-level=error",
      // After a loss of power it is made anew: the masters' own logs are what counts.
      "--unsafe-no-fsync",
    ];
    const keptRequests = `ETCD_${(await this.#isOld()) ? "EXPERIMENTAL_" : ""}SNAPSHOT_CATCHUP_ENTRIES`;
    const child = spawn(this.#program, flags, {
      cwd: this.#folder,
      // Not as a flag: an unknown one ends it.
      env: { ...process.env, [keptRequests]: "1" },
      stdio: ["ignore", "ignore", "pipe"],
    });
    this.#child = child;
    let said = "";
    // Before anything can throw: an error that nobody hears of ends the master.
    child.on("error", (error) => {
      said = error.message;
    });
    // One that the system has refused has no id, and may have no pipe.
    await once(child, "spawn").catch(() => {
      throw new EtcdProcessError(`${this.#program} does not start: ${said}`);
    });
    endWithThisProcess(child);
    writeFileSync(join(this.#folder, "pid"), String(child.pid));
    child.stderr.on("data", (chunk: Buffer) => {
      said = (said + chunk.toString()).slice(-2_000);
    });
    const client = new EtcdClient(this.endpoint, {}, CALL_TIMEOUT_MS);
    const deadlineMs = performance.now() + START_TIMEOUT_MS;
    while (performance.now() < deadlineMs && isRunning(child)) {
      try {
        await client.status();
        return client;
      } catch {
        await sleep(LOOK_MS);
      }
    }
    client.close();
    await this.stop();
    throw new EtcdProcessError(`${this.#program} does not start: ${said.trim()}`);
  }

  /** Whether it is 3.5. A program that does not run says why when it is started. */
  async #isOld(): Promise<boolean> {
    const asking = promisify(execFile)(this.#program, ["--version"], { timeout: START_TIMEOUT_MS });
    const { stdout } = await asking.catch(() => ({ stdout: "" }));
    return stdout.includes("etcd Version: 3.5.");
  }

  async stop(): Promise<void> {
    const child = this.#child;
    this.#child = undefined;
    if (child === undefined || !isRunning(child)) return;
    const ended = once(child, "exit");
    child.kill("SIGTERM");
    const timer = setTimeout(() => child.kill("SIGKILL"), STOP_PATIENCE_MS);
    await ended;
    clearTimeout(timer);
  }
}

/**
 * A master that is killed cannot end its etcd, which would serve old data for ever. So a shell waits for the end of a
 * pipe from here. Where there is none, as in the image, the end of the container does the same, or the next start.
 */
function endWithThisProcess(child: ChildProcess): void {
  const guard = spawn("/bin/sh", ["-c", `read -r _; kill -KILL ${child.pid}`], {
    stdio: ["pipe", "ignore", "ignore"],
  });
  guard.on("error", () => {});
  child.once("exit", () => guard.kill("SIGKILL"));
}

function isRunning({ pid, exitCode, signalCode }: ChildProcess): boolean {
  return pid !== undefined && exitCode === null && signalCode === null;
}
