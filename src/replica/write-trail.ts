/**
 * Which operation was executed otherwise. Members compare one hash for all of an instance, so that is not known when they differ.
 * What was written here since they last agreed is put aside then, and compared with the state once that is right again.
 * While all agree, four numbers are noted of each operation, and nothing is hashed or sent.
 */
import { equalBytes } from "../base/bytes.ts";
import type { Hasher } from "../base/crypto.ts";
import type { Core } from "../consensus/core.ts";
import { decidedBundles } from "../consensus/past-bodies.ts";
import { decodeValue } from "../consensus/value.ts";
import { type Difference, marksOf } from "../store/differences.ts";
import { EngineCorruptError } from "../store/engine.ts";
import { NO_BOUNDS } from "../store/event-reader.ts";
import type { StoredRecord } from "../store/record.ts";
import type { Store } from "../store/store.ts";
import { mayWrite, NAMED_MAX, nameOf, operationsOf } from "./operation-names.ts";

/** Where members have not agreed for longer than so many operations, none is named. */
export const TRAIL_OPERATIONS = 16_384;
const FIELDS = 4;

/** The first write that came out otherwise here. */
export interface Miswrite {
  /** What did it: one of these, where that cannot be told; none where it came of no operation. */
  readonly operations: readonly string[];
  readonly differences: readonly Difference[];
}

interface Step {
  readonly cid: number;
  /** Among all operations of the instance, from 0. */
  readonly index: number;
  /** Revisions of the store. */
  readonly before: number;
  readonly after: number;
}

interface Written {
  readonly key: string;
  readonly revision: number;
  /** Of the whole record. */
  readonly hash: Uint8Array;
  readonly value: Uint8Array;
  readonly timeMs: number;
  /** Whether it came of a lease that ran out. */
  readonly isExpiry: boolean;
}

/** All from the last instance that was right up to one that was not. The history and the recent records bound it. */
interface Doubt {
  readonly cid: number;
  readonly timeMs: number;
  readonly fromRevision: number;
  readonly steps: readonly (Step & { readonly bytes: Uint8Array; readonly count: number })[];
  readonly written: readonly Written[];
  readonly sizeBytes: number;
}

export class WriteTrail {
  readonly #core: Core;
  readonly #store: Store;
  readonly #hasher: Hasher;
  readonly #ring = new Float64Array(TRAIL_OPERATIONS * FIELDS);
  #count = 0;
  /** Up to this instance the state is known to be right; -1 for none. */
  #rightTo = -1;
  #doubt: Doubt | undefined;
  /** Whether what came since cannot be put aside. Each vote says again that it is wrong, and to look takes milliseconds. */
  #isLost = false;

  constructor(core: Core, store: Store, hasher: Hasher) {
    this.#core = core;
    this.#store = store;
    this.#hasher = hasher;
  }

  /** The state is the one after this instance, and nothing is known of it yet. */
  begin(cid: number): void {
    this.#count = 0;
    this.#rightTo = -1;
    this.#isLost = false;
    this.note(cid, 0, this.#store.revision);
  }

  /** An operation was executed; the store had this revision before it. */
  note(cid: number, index: number, before: number): void {
    const at = (this.#count++ % TRAIL_OPERATIONS) * FIELDS;
    this.#ring[at] = cid;
    this.#ring[at + 1] = index;
    this.#ring[at + 2] = before;
    this.#ring[at + 3] = this.#store.revision;
  }

  /** Something up to this instance went wrong; to be called while the state is the one that came of it. */
  wrong(cid: number): void {
    if (cid <= this.#rightTo || this.#isLost) return;
    this.#doubt ??= this.#putAside(cid);
    this.#isLost = this.#doubt === undefined;
  }

  /** The state is right up to this instance. Gives what was written otherwise before, once that can be seen. */
  right(cid: number): Miswrite | undefined {
    if (cid > this.#rightTo) this.#isLost = false;
    this.#rightTo = Math.max(this.#rightTo, cid);
    const doubt = this.#doubt;
    if (doubt === undefined || cid < doubt.cid) return undefined;
    this.#doubt = undefined;
    try {
      return this.#compare(doubt);
    } catch (error) {
      // A report must not break off the mending.
      if (!(error instanceof EngineCorruptError)) throw error;
      this.#store.noteDamage();
      return undefined;
    }
  }

  #steps(): Step[] {
    const steps: Step[] = [];
    for (let i = Math.max(this.#count - TRAIL_OPERATIONS, 0); i < this.#count; i++) {
      const at = (i % TRAIL_OPERATIONS) * FIELDS;
      const [cid = 0, index = 0, before = 0, after = 0] = this.#ring.subarray(at, at + FIELDS);
      steps.push({ cid, index, before, after });
    }
    return steps;
  }

  /** Undefined where not all of it is in memory: what follows from a wrong write differs, too, and is not to blame. */
  #putAside(cid: number): Doubt | undefined {
    const { history } = this.#core;
    const all = this.#steps();
    const base = all.findLast((step) => step.cid <= this.#rightTo);
    const last = history.get(cid);
    if (base === undefined || last === undefined || history.first > this.#rightTo + 1) return undefined;
    const fromRevision = base.after + 1;
    const timeMs = decodeValue(last.encodedValue).timestampMs;
    // From memory, as it was written: what a disk has made of it is no operation's doing.
    const records = this.#store
      .recentEvents(fromRevision, this.#store.revision, NO_BOUNDS)
      ?.filter((record) => record.timeMs <= timeMs);
    if (records === undefined) return undefined;
    let decoded = { cid: 0, operations: [] as readonly Uint8Array[] };
    const steps: Doubt["steps"][number][] = [];
    for (const step of all.filter((one) => one.cid > this.#rightTo && one.cid <= cid)) {
      if (decoded.cid !== step.cid) {
        const bundles = decidedBundles(this.#core, step.cid);
        if (bundles === undefined) return undefined;
        decoded = { cid: step.cid, operations: operationsOf(bundles) };
      }
      // By earlier rules a liar's deadline is a step, too.
      const bytes = decoded.operations[step.index] ?? new Uint8Array(0);
      steps.push({ ...step, bytes, count: decoded.operations.length });
    }
    const written = records.map((record) => this.#written(record));
    const sizeBytes = records.reduce((sum, { bytes }) => sum + bytes.length, 0);
    return { cid, timeMs, fromRevision, steps, written, sizeBytes };
  }

  #written(record: StoredRecord): Written {
    const { key, modRevision: revision, bytes, value, timeMs } = record;
    const isExpiry = record.type === "delete" && record.author === 0;
    return { key, revision, hash: this.#hasher.hash(bytes), value, timeMs, isExpiry };
  }

  #compare({ timeMs, fromRevision, steps, written, sizeBytes }: Doubt): Miswrite | undefined {
    const store = this.#store;
    if (fromRevision <= store.compactRevision) return undefined;
    const theirs = store
      .events(fromRevision, store.revision, { countMax: written.length + 1, sizeMaxBytes: sizeBytes + 1 })
      .filter((record) => record.timeMs <= timeMs)
      .map((record) => this.#written(record));
    let at = 0;
    while (at < Math.min(written.length, theirs.length) && equalBytes(written[at]!.hash, theirs[at]!.hash))
      at += 1;
    const pair = [written[at], theirs[at]];
    const revision = Math.min(...pair.map((one) => one?.revision ?? Number.POSITIVE_INFINITY));
    const [found, right] = pair.map((one) => (one?.revision === revision ? one : undefined));
    const keys = new Set([found, right].flatMap((one) => one?.key ?? []));
    if (keys.size === 0) return undefined;
    const differences = [...keys].map((key) => ({
      key,
      revision,
      ...marksOf(
        found?.key === key ? found.value : undefined,
        right?.key === key ? right.value : undefined,
        this.#hasher,
      ),
    }));
    // Leases end before the operations of an instance: the one that took that revision here has done nothing wrong.
    if (right?.isExpiry && right.timeMs <= (found ?? right).timeMs) return { operations: [], differences };
    const operations = suspectsOf(steps, revision, right?.key)
      .slice(-NAMED_MAX)
      .map(
        ({ cid, index, count, bytes }) =>
          `operation ${index + 1} of ${count} in instance ${cid} (${nameOf(bytes)})`,
      );
    return { operations, differences };
  }
}

/** The operation that made this revision here, and those just before it that wrote nothing and may have had to write that key. */
function suspectsOf(steps: Doubt["steps"], revision: number, key: string | undefined): Doubt["steps"] {
  const fits = ({ bytes }: Doubt["steps"][number]) => key !== undefined && mayWrite(bytes, key);
  const idle = steps.filter(
    (step) => step.before === revision - 1 && step.after === step.before && fits(step),
  );
  const later = steps.filter(({ after }) => after >= revision);
  // Nothing else can have written what the others have there.
  if (idle.length > 0 && !later.some(fits)) return idle;
  return [...idle, ...later.filter(({ before }) => before < revision)];
}
