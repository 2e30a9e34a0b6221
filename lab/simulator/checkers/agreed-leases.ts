/**
 * Checks leases exactly, by agreed time: a model of them executes the decided operations, each at the decided time of
 * its instance. Every answer about a lease, every key that goes with one, and the leases that members were seen to
 * have must be the model's. A renewal that was answered without being ordered must be no worse than one that is. Where an
 * instance is not known the check ends; what was not tied to an instance (the process died over its answer) is left out.
 * In a run with rules a lease serves only the member in whose bundle it was granted; clients try others' once these are in force.
 */
import type { Operation, OperationResult, PutRequest } from "../../../src/store/types.ts";
import type { ClientRecord, Report } from "../history.ts";
import type { ChangeHistory } from "./changes.ts";
import type { AuthoredBatch, DecidedBatch } from "./decided-log.ts";
import { LEASED_PREFIX } from "./exactly-once.ts";
import type { LeaseNotes, LeaseSighting } from "./lease-notes.ts";
import { describeRecord } from "./linearizability.ts";
import { rulesSince } from "./rules.ts";
import { valueTag } from "./validity.ts";

/** etcd's least time to live. */
const TTL_MIN_SECONDS = 2;
/** A lease ends so long after its time, once all members know that rule. */
const GRACE_MS = 500;
/** What clocks of one speed differ by in that time, and a little. */
const DRIFT_MS = 2;
/** A lease that is overdue by more gets its whole time again, once until it is renewed. */
const OVERDUE_MS_MAX = 1000;
const DENIED = "error permissionDenied";
/** Who renews a lease of another is told that it is gone; by rules of execution before 8 it is denied. */
const NOT_RENEWED = "leaseKeepAlive 0 or denied";

/** A member; undefined in a run without rules, where all are one. */
type Party = number | undefined;

export interface AgreedLeaseParts {
  readonly notes: Pick<LeaseNotes, "graceFrom" | "executedAtMs"> & {
    readonly sightings: readonly LeaseSighting[];
  };
  readonly batch: (cid: number) => (DecidedBatch & Partial<AuthoredBatch>) | undefined;
  /** They say whether the run has rules. */
  readonly changes?: ChangeHistory;
  readonly lastCid: number;
  readonly records: readonly ClientRecord[];
  /** Keys below the prefix of leased ones that an instance deleted; undefined when that is not known. */
  readonly deletedIn: (cid: number) => readonly string[] | undefined;
}

interface ModelLease {
  readonly owner: Party;
  readonly ttlSeconds: number;
  expiresAtMs: number;
  extended: boolean;
  /** The instance that granted it, or renewed it last. */
  renewedIn: number;
}

class LeaseModel {
  readonly leases = new Map<bigint, ModelLease>();
  readonly #leaseOfKey = new Map<string, bigint>();
  /** Keys that went with a lease in the present instance. */
  removed = new Set<string>();
  graceMs = 0;
  #timeMs = 0;
  #cid = 0;

  begin(cid: number, timestampMs: number): void {
    this.removed = new Set();
    this.#cid = cid;
    this.#timeMs = Math.max(this.#timeMs, timestampMs);
    for (const [id, lease] of this.leases) {
      const overdueMs = this.#timeMs - lease.expiresAtMs - this.graceMs;
      if (overdueMs < 0) continue;
      if (!lease.extended && overdueMs > OVERDUE_MS_MAX) this.#renew(lease, true);
      else this.#remove(id);
    }
  }

  #renew(lease: ModelLease, extended: boolean): void {
    lease.expiresAtMs = this.#timeMs + lease.ttlSeconds * 1000;
    lease.extended = extended;
    lease.renewedIn = this.#cid;
  }

  /** The lease, if it lasts for its whole time from now on. */
  lasting(id: bigint): ModelLease | undefined {
    const lease = this.leases.get(id);
    if (lease === undefined) return undefined;
    const endsAtMs = lease.expiresAtMs + this.graceMs;
    return endsAtMs >= this.#timeMs + lease.ttlSeconds * 1000 ? lease : undefined;
  }

  isForeign(id: bigint, party: Party): boolean {
    const lease = this.leases.get(id);
    return lease !== undefined && lease.owner !== party;
  }

  #remove(id: bigint): void {
    this.leases.delete(id);
    for (const [key, lease] of this.#leaseOfKey) {
      if (lease !== id) continue;
      this.#leaseOfKey.delete(key);
      this.removed.add(key);
    }
  }

  /** Executes it; what its answer has to be, or undefined when it is not about leases. */
  execute(operation: Operation, party: Party): string | undefined {
    switch (operation.type) {
      case "leaseGrant": {
        if (this.leases.has(operation.id)) return "error leaseExists";
        const ttlSeconds = Math.max(operation.ttlSeconds, TTL_MIN_SECONDS);
        const expiresAtMs = this.#timeMs + ttlSeconds * 1000;
        const renewedIn = this.#cid;
        this.leases.set(operation.id, { owner: party, ttlSeconds, expiresAtMs, extended: false, renewedIn });
        return `leaseGrant ${ttlSeconds}`;
      }
      case "leaseKeepAlive": {
        const lease = this.leases.get(operation.id);
        if (this.isForeign(operation.id, party)) return NOT_RENEWED;
        if (lease !== undefined) this.#renew(lease, false);
        return `leaseKeepAlive ${lease?.ttlSeconds ?? 0}`;
      }
      case "leaseRevoke":
        if (!this.leases.has(operation.id)) return "error leaseNotFound";
        if (this.isForeign(operation.id, party)) return DENIED;
        this.#remove(operation.id);
        return "leaseRevoke";
      case "put":
        return this.isForeign(operation.put.lease, party) ? DENIED : this.#put(operation.put);
      default:
        return undefined;
    }
  }

  #put({ key, lease }: PutRequest): string | undefined {
    if (lease !== 0n && !this.leases.has(lease)) return "error leaseNotFound";
    if (lease === 0n) {
      this.#leaseOfKey.delete(key);
      return undefined;
    }
    this.#leaseOfKey.set(key, lease);
    return "put";
  }
}

/** What an answer says of leases, as the model says it. */
function saidOf(result: OperationResult): string {
  if (result.type === "error") return `error ${result.error}`;
  if (result.type === "leaseGrant" || result.type === "leaseKeepAlive")
    return `${result.type} ${result.ttlSeconds}`;
  return result.type;
}

/** Names a request about a lease, the same as its operation where it is executed; undefined for others. */
function nameOf(operation: Operation, party: Party): string | undefined {
  if (operation.type === "put") return `put ${operation.put.key} ${valueTag(operation.put.value)}`;
  if (operation.type === "leaseGrant" || operation.type === "leaseRevoke") {
    return `${operation.type} ${operation.id} ${party}`;
  }
  return operation.type === "leaseKeepAlive" ? `${operation.type} ${operation.id} ${party}` : undefined;
}

export function checkAgreedLeases(parts: AgreedLeaseParts, report: Report): void {
  const violation = (message: string) => report({ checker: "leases", message });
  const records = groupBy(parts.records.filter(isAnswered), ({ executedIn }) => executedIn!);
  const reads = groupBy(
    parts.records.filter(({ trusted, readAfter }) => trusted && readAfter !== undefined),
    ({ readAfter }) => readAfter!,
  );
  const sightings = groupBy(parts.notes.sightings, ({ cid }) => cid);
  const model = new LeaseModel();
  const hasRules = parts.changes !== undefined && rulesSince(parts.changes) !== undefined;
  const partyOf = (member: number | undefined): Party => (hasRules ? member : undefined);
  for (let cid = 1; cid <= parts.lastCid; cid++) {
    const batch = parts.batch(cid);
    if (batch === undefined) return;
    model.begin(cid, batch.timestampMs);
    const expected = new Map<string, string[]>();
    for (const [i, operation] of batch.operations.entries()) {
      const party = partyOf(batch.origins?.[i]);
      const answer = model.execute(operation, party);
      const name = answer === undefined ? undefined : nameOf(operation, party);
      if (name !== undefined) expected.set(name, [...(expected.get(name) ?? []), answer!]);
    }
    for (const record of records.get(cid) ?? []) {
      const wrong = checkAnswer(record, partyOf(record.member), expected);
      if (wrong !== undefined) violation(`instance ${cid}, ${describeRecord(record)}: ${wrong}`);
    }
    // It counts from the next instance on.
    if (cid === parts.notes.graceFrom) model.graceMs = GRACE_MS;
    for (const record of reads.get(cid) ?? []) {
      const wrong = checkRead(record, partyOf(record.member), model, parts);
      if (wrong !== undefined) violation(`after instance ${cid}, ${describeRecord(record)}: ${wrong}`);
    }
    const deleted = parts.deletedIn(cid);
    if (deleted !== undefined) checkDeleted(deleted, model.removed, cid, violation);
    for (const sighting of sightings.get(cid) ?? []) checkSighting(sighting, model, violation);
  }
}

function isAnswered({ trusted, outcome, executedIn }: ClientRecord): boolean {
  return trusted && outcome?.type === "written" && executedIn !== undefined;
}

function groupBy<T>(items: readonly T[], keyOf: (item: T) => number): Map<number, T[]> {
  const groups = new Map<number, T[]>();
  for (const item of items) {
    const key = keyOf(item);
    const group = groups.get(key);
    if (group === undefined) groups.set(key, [item]);
    else group.push(item);
  }
  return groups;
}

function checkAnswer(
  record: ClientRecord,
  party: Party,
  expected: Map<string, string[]>,
): string | undefined {
  const { request, outcome } = record;
  if (request.type !== "write" || outcome?.type !== "written") return undefined;
  const name = nameOf(request.operation, party);
  if (name === undefined) return undefined;
  // Those of one instance were under way together, and a renewal that first waits for a fence is overtaken: any order is right.
  const answers = expected.get(name) ?? [];
  const said = saidOf(outcome.result);
  const fits = (answer: string) =>
    answer === NOT_RENEWED ? said === "leaseKeepAlive 0" || said === DENIED : answer === said;
  const [answer] = answers.splice(Math.max(0, answers.findIndex(fits)), 1);
  if (answer === undefined || fits(answer)) return undefined;
  return `answered "${said}" instead of "${answer}"`;
}

/** A renewal that was not ordered: the lease lasts as long by agreed time, and the renewal that makes it so was just before. */
function checkRead(
  { request, outcome, returnedMs }: ClientRecord,
  party: Party,
  model: LeaseModel,
  { notes }: AgreedLeaseParts,
): string | undefined {
  if (request.type !== "write" || request.operation.type !== "leaseKeepAlive") return "not a renewal";
  const lease = model.lasting(request.operation.id);
  const said = outcome?.type === "written" ? saidOf(outcome.result) : "nothing";
  if (model.isForeign(request.operation.id, party)) return `answered "${said}" for a lease of another`;
  if (lease === undefined) return `answered "${said}", and the lease ends earlier`;
  if (said !== `leaseKeepAlive ${lease.ttlSeconds}`) return `answered "${said}" for ${lease.ttlSeconds} s`;
  const afterMs = returnedMs - (notes.executedAtMs(lease.renewedIn) ?? Number.POSITIVE_INFINITY);
  if (afterMs <= GRACE_MS + DRIFT_MS) return undefined;
  return `answered "${said}" ${afterMs.toFixed(1)} ms after the last renewal that was executed`;
}

function checkDeleted(
  deleted: readonly string[],
  removed: ReadonlySet<string>,
  cid: number,
  violation: (message: string) => void,
): void {
  const unexplained = deleted.filter((key) => !removed.has(key));
  if (unexplained.length > 0) {
    violation(`instance ${cid} deletes ${unexplained.join(", ")}, whose lease is alive by agreed time`);
  }
  const left = [...removed].filter((key) => key.startsWith(LEASED_PREFIX) && !deleted.includes(key));
  if (left.length > 0) violation(`instance ${cid} keeps ${left.join(", ")}, whose lease ends in it`);
}

function checkSighting(
  { member, cid, leases }: LeaseSighting,
  model: LeaseModel,
  violation: (message: string) => void,
): void {
  for (const id of new Set([...leases.keys(), ...model.leases.keys()])) {
    const has = leases.get(id);
    const should = model.leases.get(id)?.expiresAtMs;
    if (has === should) continue;
    violation(
      `after instance ${cid} lease ${id} ends at ${has ?? "no time (gone)"} at member ${member}, ` +
        `by agreed time at ${should ?? "no time (gone)"}`,
    );
    return;
  }
}
