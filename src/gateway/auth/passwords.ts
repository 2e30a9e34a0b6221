/**
 * Hashes and checks passwords with bcrypt, as etcd does. One takes some fifty milliseconds of a core, on purpose: they are
 * done in the thread pool, one at a time, and each client has its turn.
 */

import { createHmac, randomBytes } from "node:crypto";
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
/** Passwords of one client that wait, and of all. None has more than there is room left, so that there is some for a newcomer. */
const WAITING_PER_CLIENT_MAX = 64;
const WAITING_MAX = 1024;
/** Calls that wait for the check of another one, also those that are over. One client has half of what is left: further ones need a place of their own. */
export const SHARING_MAX = 8192;
/** A client that gives wrong passwords for a user has so many tries at once, and after that one in this time. */
const WRONG_BURST = 10;
const WRONG_INTERVAL_MS = 5_000;
/** Clients and users whose wrong tries are remembered. */
const SUSPECTS_MAX = 4096;
/** Wrong passwords of each that are told again without a try: programs go on with the old one after it was changed. */
const KNOWN_WRONG_MAX = 4;

/** Go's words. */
const TOO_LONG: GrpcStatus = {
  code: GrpcCode.unknown,
  message: "bcrypt: password length exceeds 72 bytes",
};

const TOO_DEAR: GrpcStatus = {
  code: GrpcCode.failedPrecondition,
  message: `kmmr: the hash of this password has a cost over ${COST_MAX}: give the user a new password`,
};

/** Not etcd's "too many requests": its client would end a watch for that, and tries again after this. */
const TOO_MANY_WAIT: GrpcStatus = {
  code: GrpcCode.unavailable,
  message: "kmmr: too many passwords wait to be checked: try again",
};

/** Whose password it is. Nothing is computed for calls that are over. */
export interface Asker {
  readonly client: ClientShare;
  readonly finished: boolean;
}

type Job = () => Promise<void>;

/** A client, with one user. */
interface Suspect {
  /** When all its wrong tries are forgiven. */
  readonly forgivenAtMs: number;
  /** Digests of its last wrong passwords. */
  readonly wrong: readonly string[];
}

interface Check {
  readonly askers: Asker[];
  readonly isRight: Promise<boolean>;
}

export class Passwords {
  readonly #cost: number;
  /** The next client first. */
  readonly #waiting = new Map<ClientShare, Job[]>();
  #waitingCount = 0;
  #isBusy = false;
  /** The one that was wrong last is forgotten last. */
  readonly #suspects = new Map<string, Suspect>();
  /** Those that wait, by their digests. etcd's client logs in once for each stream, and for each call that meets the end of its token. */
  readonly #checks = new Map<string, Check>();
  /** By the name of their client; none is 0. */
  readonly #sharing = new Map<string, number>();
  #sharingCount = 0;
  readonly #digestKey = randomBytes(32);

  /** @param cost of new hashes */
  constructor(cost: number = COST) {
    this.#cost = cost;
  }

  /** Rejects with a StatusError. Empty where the call has ended before its turn. */
  async hash(asker: Asker, password: string): Promise<string> {
    if (Buffer.byteLength(password) > PASSWORD_SIZE_MAX_BYTES) throw new StatusError(TOO_LONG);
    return this.#inTurn(asker.client, async () =>
      asker.finished ? "" : library().hash(password, this.#cost),
    );
  }

  /** Whether it is the password of this hash. Rejects with a StatusError, also where it was wrong too often. */
  async matches(asker: Asker, user: string, password: string, hash: string): Promise<boolean> {
    // The library also computes what only looks like a hash, at any cost.
    const cost = HASH.exec(hash)?.[1];
    if (cost === undefined) return false;
    if (Number(cost) > COST_MAX) throw new StatusError(TOO_DEAR);
    const suspect = `${asker.client.name} ${user}`;
    const digest = this.#digestOf(suspect, password, hash);
    // First, or the wrong ones could be guessed without end.
    this.#mayTry(suspect);
    if (this.#suspects.get(suspect)?.wrong.includes(digest)) return false;
    const same = this.#checks.get(digest);
    const { name } = asker.client;
    if (same !== undefined && (this.#sharing.get(name) ?? 0) < SHARING_MAX - this.#sharingCount) {
      this.#share(name, 1);
      same.askers.push(asker);
      return same.isRight;
    }
    const askers = [asker];
    const isRight = this.#inTurn(asker.client, async () => {
      try {
        if (askers.every(({ finished }) => finished)) return false;
        // Those that waited before it may have been wrong.
        this.#mayTry(suspect);
        // PHP's and htpasswd's name for the same, which etcd takes and the library does not.
        if (await library().compare(password, hash.replace(/^\$2y/, "$2b"))) return true;
        this.#wrong(suspect, digest);
        return false;
      } finally {
        this.#checks.delete(digest);
        this.#share(name, 1 - askers.length);
      }
    });
    this.#checks.set(digest, { askers, isRight });
    return isRight;
  }

  #share(client: string, more: number): void {
    const count = (this.#sharing.get(client) ?? 0) + more;
    if (count === 0) this.#sharing.delete(client);
    else this.#sharing.set(client, count);
    this.#sharingCount += more;
  }

  /** Of all that bcrypt looks at. With a secret, so that it is no cheaper way to a password. */
  #digestOf(suspect: string, password: string, hash: string): string {
    const parts = JSON.stringify([suspect, password.slice(0, PASSWORD_SIZE_MAX_BYTES + 1), hash]);
    return createHmac("sha256", this.#digestKey).update(parts).digest("base64");
  }

  #mayTry(suspect: string): void {
    const forgivenAtMs = this.#suspects.get(suspect)?.forgivenAtMs ?? 0;
    if (forgivenAtMs > performance.now() + WRONG_BURST * WRONG_INTERVAL_MS) {
      throw new StatusError(BACKEND_STATUS.tooManyRequests);
    }
  }

  #wrong(suspect: string, digest: string): void {
    const { forgivenAtMs = 0, wrong = [] } = this.#suspects.get(suspect) ?? {};
    this.#suspects.delete(suspect);
    this.#suspects.set(suspect, {
      forgivenAtMs: Math.max(forgivenAtMs, performance.now()) + WRONG_INTERVAL_MS,
      wrong: [...wrong, digest].slice(-KNOWN_WRONG_MAX),
    });
    if (this.#suspects.size <= SUSPECTS_MAX) return;
    const [oldest] = this.#suspects.keys();
    this.#suspects.delete(oldest!);
  }

  /** Throws StatusError where too many wait. */
  #inTurn<T>(client: ClientShare, work: () => Promise<T>): Promise<T> {
    const jobs = this.#waiting.get(client) ?? [];
    if (jobs.length >= Math.min(WAITING_PER_CLIENT_MAX, WAITING_MAX - this.#waitingCount)) {
      throw new StatusError(TOO_MANY_WAIT);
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
    // Who has asked gets its promise before the job can be over.
    await Promise.resolve();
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
