/**
 * A real etcd on this master's machine that has all that the masters agreed on, with the same revisions: a copy for etcd's tools, and
 * the way back. It follows by itself. What somebody else changes in it is found, named, and undone by making it anew.
 */
import { createHash } from "node:crypto";
import { type FileHandle, open, rm } from "node:fs/promises";
import { join } from "node:path";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { CallError, type EtcdClient } from "../client/etcd-client.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import type { ComputedMetric } from "../gateway/metrics.ts";
import { type HistoryHash, historyHash } from "../gateway/snapshot/history-hash.ts";
import { FILE_VERSION, LONGEST_TTL_SECONDS, SnapshotFile } from "../gateway/snapshot/snapshot-file.ts";
import { checkRoom, lackOfRoom, NoRoomError } from "../node/free-room.ts";
import { SNAPSHOT_FILE } from "../node/mirror-files.ts";
import { EngineCorruptError } from "../store/engine.ts";
import type { StoredRecord } from "../store/record.ts";
import type { Store } from "../store/store.ts";
import { StoreError } from "../store/types.ts";
import { differingKeys, keysChangedIn, namesOf } from "./differing-keys.ts";
import { EtcdProcess, EtcdProcessError, LOG_FILE_BYTES } from "./etcd-process.ts";
import { lagMetric, logLag, type MirrorLogger } from "./lag.ts";
import { hasPutAfterDeletion, requestsOf } from "./revision-requests.ts";

/** Where nothing happens it looks so often. */
const IDLE_MS = 20;
/** After each failure twice as long: to make it anew is work for the master. */
const RETRY_MS = 1_000;
const RETRY_MAX_MS = 10 * 60_000;
/** Compactions and leases follow so often, and all of it is compared so often. */
const TEND_MS = 1_000;
const CHECK_MS = 10 * 60_000;
/** Clients may have made millions of leases, and can spoil a comparison or outrun the copy: a small part of the time is spent on each. */
const PAUSE_FACTOR = 20;
const LEASES_AT_ONCE = 1024;
const AHEAD_MAX_MS = 30_000;
/** Each may have a value of 1.5 MiB. */
const EVENTS_AT_ONCE = { countMax: 16, sizeMaxBytes: Number.POSITIVE_INFINITY };

/** Why it has to be made anew. */
class MadeAnew extends Error {
  override name = "MadeAnew";
}

export interface MirrorOptions {
  readonly program: string;
  readonly folder: string;
  /** What the masters have agreed on, as this one has it; undefined while that is no whole state. */
  readonly store: () => Store | undefined;
  readonly logger: MirrorLogger;
}

export class Mirror {
  readonly #options: MirrorOptions;
  readonly #etcd: EtcdProcess;
  readonly #revisions = () => ({ master: this.#options.store()?.revision, copy: this.revision });
  readonly metric: ComputedMetric = lagMetric(this.#revisions);
  #lagTimer: NodeJS.Timeout | undefined;
  #isStopped = false;
  /** Since it followed last. */
  #failures = 0;
  /** Whether its data has to be made anew. */
  #isUseless = false;
  /** Not before this. */
  #makeAtMs = 0;
  #done: Promise<void> | undefined;
  /** Up to here it has everything. */
  #revision = 0;
  #compacted = 0;
  /** Whether it still removes what that compaction has left. */
  #isRemoving = false;
  /** Their ids as text: clients choose them, and can give all bigints the same hash (store/lease-book.ts). */
  readonly #leases = new Set<string>();
  /** While leases are tended: those that were listed, or that a revision has named since. */
  #wanted: Set<string> | undefined;

  constructor(options: MirrorOptions) {
    this.#options = options;
    this.#etcd = new EtcdProcess(options.program, options.folder);
  }

  /** The last revision that it has; 0 while it is not there. */
  get revision(): number {
    return this.#revision;
  }

  start(): void {
    this.#lagTimer = logLag(this.#revisions, this.#options.logger);
    this.#done = this.#run();
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    clearInterval(this.#lagTimer);
    // What waits for an answer of it does not any more.
    await this.#etcd.stop();
    await this.#done;
  }

  async #run(): Promise<void> {
    while (!this.#isStopped) {
      try {
        const store = this.#options.store();
        const isTooSoon = this.#isUseless && performance.now() < this.#makeAtMs;
        if (store === undefined || isTooSoon) await sleep(IDLE_MS);
        else await this.#follow(store);
      } catch (error) {
        await this.#waitAfter(error);
      }
    }
    await this.#etcd.stop();
  }

  /** It is a copy: whatever goes wrong with it, the master goes on. */
  async #waitAfter(error: unknown): Promise<void> {
    this.#revision = 0;
    if (this.#isStopped) return;
    const { logger } = this.#options;
    const why = error instanceof Error ? error.message : String(error);
    const isOther = error instanceof MadeAnew;
    if (isOther) logger.warn("the etcd beside this master is made anew", { why });
    else logger.warn("the etcd beside this master does not follow", { why });
    // What fails twice may be what a loss of power has left.
    this.#isUseless ||= isOther || (this.#failures > 0 && !(error instanceof NoRoomError));
    const waitMs =
      isOther && this.#failures === 0 ? 0 : Math.min(RETRY_MS * 2 ** this.#failures, RETRY_MAX_MS);
    this.#failures++;
    for (let waitedMs = 0; waitedMs < waitMs && !this.#isStopped; waitedMs += IDLE_MS) await sleep(IDLE_MS);
  }

  /** Makes its data of a snapshot of the state. */
  async #make(store: Store): Promise<void> {
    const file = join(this.#options.folder, SNAPSHOT_FILE);
    const startMs = performance.now();
    try {
      await this.#writeSnapshot(store, file);
      this.#makeAtMs = afterPause(startMs, 0);
      await this.#etcd.restore(file);
      this.#isUseless = false;
    } finally {
      await rm(file, { force: true });
    }
  }

  /** A snapshot of the state as etcd's tools restore it. Between its pieces the master does its work. */
  async #writeSnapshot(store: Store, path: string): Promise<void> {
    const file = new SnapshotFile(store, FILE_VERSION, true);
    let to: FileHandle | undefined;
    const pause = async () => {
      await nextTurn();
      if (this.#isStopped) throw new EtcdProcessError("the master ends");
      if (file.isGone)
        throw new EtcdProcessError(
          "the state was replaced or damaged, or much of it compacted, while it was copied",
        );
    };
    try {
      to = await open(path, "w", 0o600);
      for (const _ of file.plan()) await pause();
      // For the snapshot, and the data that is made of it.
      checkRoom(this.#options.folder, 2 * (file.sizeBytes + LOG_FILE_BYTES));
      const hash = createHash("sha256");
      for (const piece of file.pieces()) {
        if (piece !== undefined) {
          hash.update(piece);
          // A disk that is busy must not hold up the master.
          await to.writeFile(piece);
        }
        await pause();
      }
      await to.writeFile(hash.digest());
    } finally {
      file.release();
      await to?.close();
    }
  }

  /** Without the pauses of failures: the masters soon compact what it lacks. */
  async #awaitRoom(why: string): Promise<void> {
    const { folder, logger } = this.#options;
    this.#revision = 0;
    logger.warn("the etcd beside this master does not follow", { why });
    while (!this.#isStopped && lackOfRoom(folder, LOG_FILE_BYTES) !== undefined) await sleep(RETRY_MS / 4);
  }

  /** Goes on until it is stopped, or something is wrong: then it throws. */
  async #follow(first: Store): Promise<void> {
    this.#etcd.prepare();
    if (this.#isUseless || !this.#etcd.hasData) await this.#make(first);
    const lack = lackOfRoom(this.#options.folder, LOG_FILE_BYTES);
    if (lack !== undefined) return await this.#awaitRoom(lack);
    const client = await this.#etcd.start();
    const { loadCount } = first;
    const current = () => (first.loadCount === loadCount ? this.#options.store() : undefined);
    try {
      this.#revision = (await client.status()).revision;
      this.#compacted = 0;
      const { leases = [] } = await client.call(rpcs.leaseLeases, {});
      this.#leases.clear();
      this.#wanted = undefined;
      for (const { ID = 0n } of leases) this.#leases.add(String(ID));
      this.#options.logger.info("the etcd beside this master follows", {
        endpoint: client.endpoint,
        revision: this.#revision,
      });
      // After a crash the master executes again what it had not on its disk.
      const patienceMs = performance.now() + AHEAD_MAX_MS;
      let [tendAtMs, leasesAtMs, checkAtMs] = [0, 0, 0];
      let tending: AsyncGenerator<void, number, void> | undefined;
      for (let store = current(); store !== undefined; store = current()) {
        if (this.#isStopped) return;
        if (this.#revision > store.revision) {
          if (performance.now() > patienceMs)
            throw new MadeAnew("it is ahead: somebody else has written there");
          await sleep(IDLE_MS);
          continue;
        }
        const nowMs = performance.now();
        const isLevel = this.#revision === store.revision;
        if (isLevel && checkAtMs > 0) this.#failures = 0;
        // Also while it is behind: under load it may never have all.
        if (nowMs >= tendAtMs) {
          checkRoom(this.#options.folder);
          await this.#compact(client, store);
          await this.#checkRevision(client, store);
          if (nowMs >= checkAtMs && this.#compacted >= store.compactRevision) {
            const isCompared = await this.#compare(client, store);
            checkAtMs = isCompared ? performance.now() + CHECK_MS : afterPause(nowMs, TEND_MS);
          }
          tendAtMs = performance.now() + TEND_MS;
        } else if (tending !== undefined || (isLevel && nowMs >= leasesAtMs)) {
          // In turns: a million leases take it many minutes.
          if (!isLevel) await this.#copy(client, store);
          tending ??= this.#tendLeases(client, store);
          const step: IteratorResult<void, number> = await tending.next();
          if (step.done === true) [tending, leasesAtMs] = [undefined, step.value];
        } else if (isLevel) await sleep(IDLE_MS);
        else await this.#copy(client, store);
      }
    } catch (error) {
      // What was read while another state was put in place says nothing. It is compared again.
      if (current() === undefined) return;
      if (error instanceof EngineCorruptError) first.noteDamage();
      throw error;
    } finally {
      client.close();
      await this.#etcd.stop();
    }
  }

  /** Writes the next revisions, each as one transaction. */
  async #copy(client: EtcdClient, store: Store): Promise<void> {
    const events = changesOf(store, this.#revision + 1, store.revision);
    if (events === undefined) throw new MadeAnew("what it lacks was compacted meanwhile");
    for (const [revision, changes] of Map.groupBy(events, ({ kv }) => kv.modRevision)) {
      if (revision !== this.#revision + 1) throw new MadeAnew("what it lacks was compacted meanwhile");
      for (const { kv } of changes) await this.#grant(client, kv.lease);
      const { header } = await client.call(rpcs.txn, { success: requestsOf(changes) });
      if (header?.revision !== revision) throw await writtenByOther(client, revision);
      this.#revision = revision;
    }
  }

  async #grant(client: EtcdClient, ID: bigint): Promise<void> {
    const name = String(ID);
    this.#wanted?.add(name);
    if (ID === 0n || this.#leases.has(name)) return;
    await client.call(rpcs.leaseGrant, { ID, TTL: LONGEST_TTL_SECONDS });
    this.#leases.add(name);
  }

  /** As far as the masters have, or as it has revisions. */
  async #compact(client: EtcdClient, store: Store): Promise<void> {
    const compactRevision = Math.min(store.compactRevision, this.#revision);
    if (compactRevision <= this.#compacted || this.#isRemoving) return;
    const last = changesOf(store, compactRevision, compactRevision);
    // It cannot be told what etcd would do with that revision.
    if (last === undefined) return;
    // A change that the master has removed from it already may have been such a deletion.
    const isLossy = hasPutAfterDeletion(last) || last.some(({ sub }, at) => sub !== at);
    try {
      // Without any key its hash covers what it has not yet removed.
      await client.call(rpcs.compact, { revision: compactRevision, physical: store.keyCount === 0 });
      if (isLossy) throw new MadeAnew("etcd loses a key that is deleted and put in the compacted revision");
    } catch (error) {
      // It was so far before it was started again.
      if (!String(error).includes("has been compacted")) throw error;
    }
    this.#compacted = compactRevision;
    void this.#awaitRemoval(client, compactRevision);
  }

  /**
   * etcd goes through all keys for each compaction, one after the other, and skips none: were they to pile up, its file would grow
   * without an end. Asked for the same one again, it refuses once that is done.
   */
  async #awaitRemoval(client: EtcdClient, revision: number): Promise<void> {
    this.#isRemoving = true;
    for (let isLate = true; isLate;) {
      isLate = await client.call(rpcs.compact, { revision, physical: true }).then(
        () => false,
        (error: unknown) => String(error).includes("no answer in time"),
      );
    }
    this.#isRemoving = false;
  }

  /** Begins only where it has all revisions; more may be copied between its steps. Gives when it is due again. */
  async *#tendLeases(client: EtcdClient, store: Store): AsyncGenerator<void, number, void> {
    const startMs = performance.now();
    // One that was granted there to copy a put of such a key would take the key with it.
    const wanted = new Set(store.goneLeases().map(String));
    this.#wanted = wanted;
    const listing = store.leasesInParts();
    let listed = listing.next();
    for (; !listed.done; listed = listing.next()) yield await nextTurn();
    let seen = 0;
    for (const { id } of listed.value) {
      if (++seen % LEASES_AT_ONCE === 0) yield await nextTurn();
      const name = String(id);
      wanted.add(name);
      if (!this.#leases.has(name)) yield await this.#grant(client, id);
    }
    for (const name of this.#leases) {
      if (++seen % LEASES_AT_ONCE === 0) yield await nextTurn();
      if (wanted.has(name)) continue;
      // When they were listed it had the revision that ended them, and with them their keys.
      await client.call(rpcs.leaseRevoke, { ID: BigInt(name) });
      this.#leases.delete(name);
      yield;
    }
    this.#wanted = undefined;
    return afterPause(startMs, TEND_MS);
  }

  /** While the masters write nothing, neither a copy nor the hash of their history shows that somebody else has. */
  async #checkRevision(client: EtcdClient, store: Store): Promise<void> {
    if ((await client.status()).revision <= store.revision) return;
    throw await writtenByOther(client, this.#revision + 1);
  }

  /** Compares all of the history with what the masters have agreed on, both compacted alike. False where that was cut short. */
  async #compare(client: EtcdClient, store: Store): Promise<boolean> {
    const revision = this.#revision;
    const own = await this.#hash(store, revision);
    if (own === undefined) return false;
    // Of its newest revision, without naming it: for one at which it was compacted etcd answers from a cache.
    const { hash = 0, compact_revision: compacted = 0 } = await client.call(rpcs.hashKv, {});
    // A compaction at 0 is as none, and is not copied.
    if (Math.max(compacted, 0) !== Math.max(own.compactRevision, 0))
      throw new MadeAnew("somebody else has compacted it");
    // Whoever edits its file can keep that hash, which is a CRC.
    const keys = await differingKeys(client, store, revision).catch((error: unknown) => {
      if (error instanceof StoreError) return undefined;
      throw error;
    });
    if (keys !== undefined && keys.length > 0) throw new MadeAnew(`it differs: ${namesOf(keys)}`);
    if (hash !== own.hash) throw new MadeAnew("it differs: in its history");
    return keys !== undefined;
  }

  /** Undefined where a compaction comes between, or the end. */
  async #hash(store: Store, revision: number): Promise<HistoryHash | undefined> {
    try {
      for (const hashing = historyHash(store, revision); !this.#isStopped; await nextTurn()) {
        const { done, value } = hashing.next();
        if (done === true) return value;
      }
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
    }
    return undefined;
  }
}

/** Those of the first few of these revisions; undefined where they are gone. No compaction takes the recent ones. */
function changesOf(store: Store, from: number, to: number): readonly StoredRecord[] | undefined {
  const recent = store.recentEvents(from, to, EVENTS_AT_ONCE);
  return recent ?? (from < store.compactRevision ? undefined : store.events(from, to, EVENTS_AT_ONCE));
}

/** When work that began then, and is done now, may be done again. */
function afterPause(startMs: number, pauseMinMs: number): number {
  const endMs = performance.now();
  return endMs + Math.min(Math.max(PAUSE_FACTOR * (endMs - startMs), pauseMinMs), RETRY_MAX_MS);
}

/** Names what was changed in the first revision there that is not the masters'. */
async function writtenByOther(client: EtcdClient, revision: number): Promise<MadeAnew> {
  const names = await keysChangedIn(client, revision).then(
    (keys) => namesOf(keys) || "its history does not say what",
    // As where that is more than an answer may have. It is spoiled all the same.
    (error: unknown) => {
      if (error instanceof CallError) return `its history cannot be read (${error.message})`;
      throw error;
    },
  );
  return new MadeAnew(`somebody else has written there: ${names}`);
}
