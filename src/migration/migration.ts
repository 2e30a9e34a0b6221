/**
 * Makes the state of new masters of what a running etcd holds, and follows that until it refuses writes. Each master's host does so by
 * itself: nobody feeds the new cluster, and its masters tell each other when they start whether all have the same state, as after
 * `kmmr restore`.
 *
 * They have the same only if their history begins at the same revision, whenever the snapshot of each was taken and whatever etcd
 * compacted meanwhile: that is `since`.
 */
import { closeSync } from "node:fs";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { toHex } from "../base/bytes.ts";
import { CallError, type TlsMaterial } from "../client/etcd-client.ts";
import { NodeHasher } from "../node/crypto.ts";
import { apiserverUsers, warnOfMissingUsers } from "../node/missing-users.ts";
import { checkQuota, makeStates } from "../node/new-state.ts";
import { readState, writeState } from "../node/restore.ts";
import { LmdbEngine } from "../storage/lmdb-engine.ts";
import { markBeginning } from "../store/beginning.ts";
import { StateWriter } from "../store/state-writer.ts";
import { Store } from "../store/store.ts";
import { type ClusterPin, MigrationError, OldEtcd } from "./old-etcd.ts";

export interface MigrationOptions {
  /** Of one member, or of several that take each other's place. */
  readonly endpoints: readonly string[];
  readonly tls: TlsMaterial;
  readonly timeoutMs: number;
  /** Of the masters whose state is written. */
  readonly configFiles: readonly string[];
  /** The first revision that can be read later; the newest one if left out. */
  readonly since?: number | undefined;
  /** Told how much of each step is done, from 0 to 1. */
  readonly progress: (step: number, part: number) => void;
  /** Told once all is there, and what comes is followed. */
  readonly following: (since: number, revision: number) => void;
  /** Told of what would be lost, or who would be shut out, without notice. */
  readonly warn: (text: string) => void;
}

interface Move extends MigrationOptions {
  readonly pin: ClusterPin;
}

export const MIGRATION_STEPS = 4;

export interface MigratedState {
  /** Of the state, in hexadecimal: the same at all masters. */
  readonly root: string;
  readonly revision: number;
  readonly since: number;
  readonly keys: number;
  readonly leases: number;
  /** From the moment at which it was known that nothing more comes. */
  readonly finishedInMs: number;
}

/** So often it looks whether etcd still takes writes. */
const LOOK_MS = 100;
/** A member may be behind, or away while it is started again. */
const PATIENCE_MS = 30_000;
const RETRY_MS = 500;
/** Hashed ahead so often, so that little is left to do at the end. */
const HASH_MS = 2_000;
const HASH_RECORDS = 1024;
const OLDEST = [3, 4] as const;
const TAKEN_BACK = "etcd takes writes again: the migration was given up (kmmr migrate abort)";

/** Resolves once etcd has refused writes and all that it held is here. Throws MigrationError, UnfitStateError, and as `makeStates`. */
export async function migrate(given: MigrationOptions): Promise<MigratedState> {
  const options: Move = { ...given, pin: {} };
  const make = async (path: string, quotaBytes: number, promise: () => void) => {
    const users = apiserverUsers(options.configFiles[0]!);
    const engine = new LmdbEngine({ path });
    try {
      const since = await begin(options, engine, `${path}.db`);
      const store = new Store({ engine, hasher: new NodeHasher() });
      if (store.isDamaged) throw new Error("what was written cannot be read again: is the disk sound?");
      checkQuota(store, quotaBytes);
      promise();
      options.following(since, store.revision);
      warnOfMissingUsers(store.auth, users, options.warn);
      return await new Follower(options, store, quotaBytes).run(since);
    } finally {
      await engine.close();
    }
  };
  return await makeStates(options.configFiles, make, options.warn);
}

/** Has one member after the other do it, for as long as that may help. Throws MigrationError, and what `use` throws. */
async function withEtcd<T>(
  options: Move,
  use: (etcd: OldEtcd) => Promise<T>,
  patienceMs = PATIENCE_MS,
): Promise<T> {
  const { endpoints, tls, timeoutMs, pin } = options;
  let failsSinceMs = performance.now();
  for (let turn = 0; ; turn++) {
    const startMs = performance.now();
    const etcd = new OldEtcd(endpoints[turn % endpoints.length]!, tls, timeoutMs, pin);
    try {
      await etcd.refuseMaster();
      return await use(etcd);
    } catch (error) {
      if (!(error instanceof CallError)) throw error;
      const endMs = performance.now();
      // It worked for a time.
      if (endMs - startMs > 2 * timeoutMs) failsSinceMs = endMs;
      const isRefused = error.code !== undefined && !error.mayBeDone;
      const isLast = turn + 1 >= endpoints.length && endMs - failsSinceMs > patienceMs;
      // Without TLS, an etcd that hangs up while it ends looks like one that wants TLS.
      const isMisfit = error.tls && etcd.endpoint.startsWith("https:");
      if (isMisfit || isRefused || isLast) {
        throw new MigrationError(`${etcd.endpoint}: ${error.message}`);
      }
      await sleep(RETRY_MS);
    } finally {
      etcd.close();
    }
  }
}

/** Writes a snapshot into the engine; gives the revision at which its history begins. */
async function begin(options: Move, engine: LmdbEngine, file: string): Promise<number> {
  const { progress } = options;
  // What is wrong from the start does not become right.
  await withEtcd(options, (etcd) => etcd.state(), 0);
  const { since, descriptor } = await withEtcd(options, async (etcd) => {
    const { version, revision, isCorrupt } = await etcd.state();
    checkEtcd(version, isCorrupt);
    const first = options.since ?? revision;
    if (revision < first) throw new CallError(`has revision ${revision}, and --since says ${first}`);
    return { since: first, descriptor: await etcd.saveSnapshot(file, (part) => progress(0, part)) };
  });
  try {
    await readState(
      { file, descriptor, progress: (step, part) => progress(step + 1, part) },
      async (reader) => {
        if (reader.compactRevision > since) {
          throw new MigrationError(
            `etcd has compacted its history up to revision ${reader.compactRevision}, and --since says ${since}: ` +
              "begin anew on all hosts, one soon after the other",
          );
        }
        const writer = new StateWriter({ engine, hasher: new NodeHasher(), compactRevision: since });
        // Leases come and go without a revision: they are taken at the end.
        const content = {
          changes: () => reader.changes(),
          leases: () => [],
          users: () => reader.users(),
        };
        await writeState(content, engine, writer);
      },
    );
    return since;
  } finally {
    closeSync(descriptor);
  }
}

function checkEtcd(version: string, isCorrupt: boolean): void {
  const [major = 0, minor = 0] = version.split(".").map(Number);
  if (major < OLDEST[0] || (major === OLDEST[0] && minor < OLDEST[1])) {
    throw new MigrationError(`this is etcd ${version}, and 3.4 is the oldest that works: upgrade it first`);
  }
  if (isCorrupt) {
    throw new MigrationError(
      "etcd has the alarm CORRUPT: its members do not hold the same. Find out which one is right, mend that first, and begin anew",
    );
  }
}

class Follower {
  readonly #options: Move;
  readonly #store: Store;
  readonly #quotaBytes: number;
  /** The last revision, once etcd refuses writes. */
  #last: number | undefined;
  #endedAtMs = 0;
  #hashed = 0;
  #hasWarned = false;

  constructor(options: Move, store: Store, quotaBytes: number) {
    this.#options = options;
    this.#store = store;
    this.#quotaBytes = quotaBytes;
  }

  get #isAtEnd(): boolean {
    return this.#last !== undefined && this.#store.revision >= this.#last;
  }

  async run(since: number): Promise<MigratedState> {
    const store = this.#store;
    while (!this.#isAtEnd) await withEtcd(this.#options, (etcd) => this.#follow(etcd));
    if (store.revision !== this.#last) throw new MigrationError("etcd went back: begin anew on all hosts");
    const leases = await withEtcd(this.#options, async (etcd) => {
      const [found, { isHeld, revision }] = await Promise.all([
        etcd.leases(),
        etcd.state(),
        this.#checkUsers(etcd),
      ]);
      this.#checkHeld(isHeld, revision);
      return found;
    });
    store.beginBatch(0);
    store.repeatLeases(leases);
    store.endBatch();
    checkQuota(store, this.#quotaBytes);
    const marking = markBeginning(store);
    let marked = marking.next();
    while (!marked.done) marked = marking.next();
    // Writes stand still until the master has opened the state.
    for (const _ of store.keepIndex());
    return {
      root: toHex(marked.value),
      revision: store.revision,
      since,
      keys: store.keyCount,
      leases: leases.length,
      finishedInMs: Math.round(performance.now() - this.#endedAtMs),
    };
  }

  /** Repeats what comes from one member until the end, or until that member is gone. */
  async #follow(etcd: OldEtcd): Promise<void> {
    const done = new AbortController();
    let failure: { readonly error: unknown } | undefined;
    const note = (error: unknown) => {
      failure ??= { error };
    };
    const looking = this.#look(etcd, done.signal)
      .catch(note)
      .finally(() => done.abort());
    try {
      for await (const changes of etcd.changes(this.#store.revision + 1, done.signal)) {
        this.#repeat(changes);
        if (this.#isAtEnd) break;
      }
    } catch (error) {
      note(error);
    }
    done.abort();
    await looking;
    if (failure !== undefined) throw failure.error;
  }

  #repeat(changes: Parameters<Store["repeat"]>[0]): void {
    const store = this.#store;
    store.beginBatch(0);
    for (const [, ofRevision] of Map.groupBy(changes, ({ revision }) => revision)) store.repeat(ofRevision);
    store.endBatch();
    // Not only at the end, when all hosts would fail with an etcd that refuses writes.
    checkQuota(store, this.#quotaBytes);
  }

  /** No watch tells of users: they are those of the snapshot. */
  async #checkUsers(etcd: OldEtcd): Promise<void> {
    const [there, here] = [await etcd.auth(), this.#store.auth];
    const isSame =
      there === undefined
        ? await this.#compareUsers(etcd)
        : there.isEnabled === here.isEnabled && (there.revision === 0 || there.revision === here.revision);
    if (!isSame) {
      throw new MigrationError(
        "users or roles were changed meanwhile, or auth was enabled or disabled: begin anew on all hosts",
      );
    }
  }

  /** For etcd 3.4, which does not count their changes. */
  #compareUsers(etcd: OldEtcd): Promise<boolean> {
    const { auth } = this.#store;
    const users = auth.users();
    if (!this.#hasWarned && users.some(({ hasPassword }) => hasPassword)) {
      this.#hasWarned = true;
      this.#options.warn(
        "etcd 3.4 does not tell when a password is changed: change none until the masters serve, or the old one holds again",
      );
    }
    return etcd.hasAuth({ isEnabled: auth.isEnabled, users, roles: auth.roles() });
  }

  /** Until it is at the end: whether etcd still takes writes, and between that its users and the digest of what is here. */
  async #look(etcd: OldEtcd, signal: AbortSignal): Promise<void> {
    let hashAtMs = 0;
    while (!signal.aborted && !this.#isAtEnd) {
      const { isHeld, isCorrupt, revision, version } = await etcd.state();
      checkEtcd(version, isCorrupt);
      if (isHeld && this.#last === undefined) {
        this.#last = revision;
        this.#endedAtMs = performance.now();
      } else if (this.#last !== undefined) this.#checkHeld(isHeld, revision);
      if (this.#last === undefined && performance.now() >= hashAtMs) {
        await this.#checkUsers(etcd);
        await this.#hash();
        hashAtMs = performance.now() + HASH_MS;
      }
      await sleep(LOOK_MS);
    }
  }

  /** By one member, which may be behind the one that said first that writes are refused: then another one is asked, or it later. */
  #checkHeld(isHeld: boolean, revision: number): void {
    if (revision > this.#last!) throw new MigrationError(TAKEN_BACK);
    if (!isHeld || revision < this.#last!)
      throw new CallError(`is behind the other members, or ${TAKEN_BACK}`);
  }

  async #hash(): Promise<void> {
    const store = this.#store;
    if (store.revision === this.#hashed) return;
    this.#hashed = store.revision;
    store.captureCheckpoint(store.revision, new Uint8Array(0));
    while (store.work(HASH_RECORDS)) await nextTurn();
  }
}
