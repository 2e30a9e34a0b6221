/**
 * Hashes and checks passwords with bcrypt, as etcd does. One takes some fifty milliseconds of a core, on purpose: they are
 * done in the thread pool, one at a time, and each client has its turn.
 */

import { closeSync, openSync } from "node:fs";
import { createRequire } from "node:module";
import { devNull } from "node:os";
import type Bcrypt from "bcrypt";
import type { ClientShare } from "../../grpc/memory.ts";
import { GrpcCode, type GrpcStatus } from "../../grpc/status.ts";
import { BACKEND_STATUS, StatusError } from "../errors.ts";

/** The default of etcd's --bcrypt-cost. */
const COST = 10;
/**
 * Hashes come from other masters, and from whoever gives one instead of a password. One more doubles the time, which is a second and
 * a half here, and a day for the highest that bcrypt knows: nobody else could give a password meanwhile.
 */
const COST_MAX = 15;
const HASH = /^\$2[aby]\$(\d\d)\$[./A-Za-z0-9]{53}$/;
const PASSWORD_SIZE_MAX_BYTES = 72;
/** Passwords of one client that wait. */
const WAITING_PER_CLIENT_MAX = 64;
const WAITING_MAX = 1024;
/** A client that gives wrong passwords for a user has so many tries at once, and after that one in this time. */
const WRONG_BURST = 10;
const WRONG_INTERVAL_MS = 5_000;
/** Clients and users whose wrong tries are remembered. */
const SUSPECTS_MAX = 4096;

/** Go's words. */
const TOO_LONG: GrpcStatus = {
  code: GrpcCode.unknown,
  message: "bcrypt: password length exceeds 72 bytes",
};

const TOO_DEAR: GrpcStatus = {
  code: GrpcCode.failedPrecondition,
  message: `kmmr: the hash of this password has a cost over ${COST_MAX}: give the user a new password`,
};

type Job = () => Promise<void>;

export class Passwords {
  readonly #cost: number;
  /** The next client first. */
  readonly #waiting = new Map<ClientShare, Job[]>();
  #waitingCount = 0;
  #isBusy = false;
  /** By client and user: when all their wrong tries are forgiven. */
  readonly #forgivenAtMs = new Map<string, number>();

  /** @param cost of new hashes */
  constructor(cost: number = COST) {
    this.#cost = cost;
  }

  /** Rejects with a StatusError. */
  async hash(client: ClientShare, password: string): Promise<string> {
    if (Buffer.byteLength(password) > PASSWORD_SIZE_MAX_BYTES) throw new StatusError(TOO_LONG);
    return this.#inTurn(client, async () => library().hash(password, this.#cost));
  }

  /** Whether it is the password of this hash. Rejects with a StatusError, also where it was wrong too often. */
  async matches(client: ClientShare, user: string, password: string, hash: string): Promise<boolean> {
    // The library also computes what only looks like a hash, at any cost.
    const cost = HASH.exec(hash)?.[1];
    if (cost === undefined) return false;
    if (Number(cost) > COST_MAX) throw new StatusError(TOO_DEAR);
    const suspect = `${client.name} ${user}`;
    this.#mayTry(suspect);
    return this.#inTurn(client, async () => {
      // Those that waited before it may have been wrong.
      this.#mayTry(suspect);
      // PHP's and htpasswd's name for the same, which etcd takes and the library does not.
      const isRight = await library().compare(password, hash.replace(/^\$2y/, "$2b"));
      if (!isRight) this.#wrong(suspect);
      return isRight;
    });
  }

  #mayTry(suspect: string): void {
    if ((this.#forgivenAtMs.get(suspect) ?? 0) > performance.now() + WRONG_BURST * WRONG_INTERVAL_MS) {
      throw new StatusError(BACKEND_STATUS.tooManyRequests);
    }
  }

  #wrong(suspect: string): void {
    const forgivenAtMs =
      Math.max(this.#forgivenAtMs.get(suspect) ?? 0, performance.now()) + WRONG_INTERVAL_MS;
    // The one that was wrong last is forgotten last.
    this.#forgivenAtMs.delete(suspect);
    this.#forgivenAtMs.set(suspect, forgivenAtMs);
    if (this.#forgivenAtMs.size <= SUSPECTS_MAX) return;
    const [oldest] = this.#forgivenAtMs.keys();
    this.#forgivenAtMs.delete(oldest!);
  }

  #inTurn<T>(client: ClientShare, work: () => Promise<T>): Promise<T> {
    const jobs = this.#waiting.get(client) ?? [];
    if (jobs.length >= WAITING_PER_CLIENT_MAX || this.#waitingCount >= WAITING_MAX) {
      return Promise.reject(new StatusError(BACKEND_STATUS.tooManyRequests));
    }
    return new Promise((resolve, reject) => {
      jobs.push(() => work().then(resolve, reject));
      this.#waiting.set(client, jobs);
      this.#waitingCount++;
      if (!this.#isBusy) void this.#work();
    });
  }

  async #work(): Promise<void> {
    this.#isBusy = true;
    for (;;) {
      const next = this.#waiting.entries().next().value;
      if (next === undefined) break;
      const [client, jobs] = next;
      this.#waiting.delete(client);
      const job = jobs.shift()!;
      if (jobs.length > 0) this.#waiting.set(client, jobs);
      this.#waitingCount--;
      await job();
    }
    this.#isBusy = false;
  }
}

let bcrypt: typeof Bcrypt | undefined;

/** Loaded when the first password comes: most clusters have none. Throws while no file can be opened. */
function library(): typeof Bcrypt {
  if (bcrypt !== undefined) return bcrypt;
  // Node would take the package for missing, and never look again. In one step, so that no connection comes between.
  closeSync(openSync(devNull, "r"));
  bcrypt = createRequire(import.meta.url)("bcrypt") as typeof Bcrypt;
  return bcrypt;
}
