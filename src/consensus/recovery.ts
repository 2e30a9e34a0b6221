/**
 * Start: what the log and the executed state say, put together so that every promise of before still holds.
 */
import { assert } from "../base/assert.ts";
import { equalBytes, toByteString } from "../base/bytes.ts";
import { Reader, Writer } from "../base/codec.ts";
import { DIGEST_SIZE_BYTES } from "../base/crypto.ts";
import { sendAccept } from "./agreement.ts";
import { decodeBundle } from "./bundle.ts";
import type { Core } from "./core.ts";
import { install } from "./decision.ts";
import { type DecidedEntry, RECENT_DECISIONS } from "./decision-history.ts";
import { sendLogged } from "./fast-path.ts";
import { restoreBody } from "./kept-values.ts";
import {
  type AcceptEntry,
  append,
  bodyKey,
  type LogContent,
  type LogRecords,
  readLog,
  type WriteEntry,
} from "./log-content.ts";
import type { AcceptSignature, CertifiedCheckpoint, DecisionCertificate } from "./messages.ts";
import type { StoredBodies } from "./past-bodies.ts";
import { decodeValue } from "./value.ts";

/** How far the executed state goes, as it is kept beside it, in the same unit. */
export interface AppliedPosition {
  readonly cid: number;
  readonly digest: Uint8Array;
  readonly timestampMs: number;
  /** Encoded origin table. */
  readonly table: Uint8Array;
  readonly executionHash: Uint8Array;
}

const scratch = new Writer(512);

export function encodeAppliedPosition(position: AppliedPosition): Uint8Array {
  return scratch
    .u53(position.cid)
    .raw(position.digest)
    .u53(position.timestampMs)
    .raw(position.executionHash)
    .bytes(position.table)
    .finishShared();
}

/** Throws DecodeError. */
export function decodeAppliedPosition(bytes: Uint8Array): AppliedPosition {
  const r = new Reader(bytes);
  const position = {
    cid: r.u53(),
    digest: r.copy(DIGEST_SIZE_BYTES),
    timestampMs: r.u53(),
    executionHash: r.copy(DIGEST_SIZE_BYTES),
    table: r.bytes().slice(),
  };
  r.end();
  return position;
}

/**
 * The first thing of every start, before any vote: what was found is on disk for good. A decision may have
 * stood in the executed state alone, and a fresh member's first WRITE must find a log that is not fresh.
 */
export function announceStart(core: Core): void {
  core.promises.previousSequence = core.appendState();
  core.promises.regencySequence = core.promises.previousSequence;
  repeatVotes(core);
  // Clocks that were set back while this member was down: the others go on from what was agreed. By less, a faulty leader
  // may have pushed the time, and could push it again from there with this member's vote.
  if (core.lastTimestampMs > core.timeMs + 2 * core.options.clockBoundMs)
    core.clock.begin(core.lastTimestampMs);
  // Members start one after another: silence means something only after a while.
  core.timers.leaderHeardAtMs = core.monotonicMs + core.options.leaderTimeoutMs;
  core.installed.resume(core.monotonicMs);
  core.timers.lastDecidedAtMs = core.monotonicMs;
  for (const peer of core.peers) peer.unlinkedAtMs = core.monotonicMs + core.options.leaderTimeoutMs;
}

/** The votes in the instance in progress that the log holds may never have left, and all may wait for them. */
function repeatVotes(core: Core): void {
  const { instance } = core;
  const { accepted, logged, cid } = instance;
  core.disk.whenDurable(core.promises.previousSequence, () => {
    if (core.instance !== instance || core.onProbation) return;
    if (logged?.regency === core.regency) {
      instance.writtenIn = core.regency;
      sendLogged(core, cid, logged);
    }
    if (accepted !== undefined) sendAccept(core, cid, accepted);
  });
}

export interface Recovered {
  readonly records: LogRecords;
  readonly nextSequence: number;
  readonly state: "clean" | "uncertain" | "fresh" | "lost";
}

/**
 * Brings the core to where it was. Decisions above `applied` are handed to the application again. `kept` is the
 * checkpoint whose state this member can hand out: older than the log's where a crash has taken the newest, and
 * newer where the log lost its end. Returns the encoded evidence that the log holds.
 */
export function recover(
  core: Core,
  log: Recovered,
  applied: AppliedPosition | undefined,
  kept: CertifiedCheckpoint | undefined,
): readonly Uint8Array[] {
  const content = readLog(core, log.records, applied?.cid ?? core.lastDecided);
  core.disk.nextSequence = log.nextSequence;
  core.disk.durableSequence = log.nextSequence - 1;
  core.checkpoint = content.state?.checkpoint;
  core.checkpointDecision = content.state?.decision;
  core.offered = kept;
  if (kept !== undefined && kept.certificate.cid > (core.checkpoint?.cid ?? 0)) {
    core.checkpoint = kept.certificate;
    core.checkpointDecision = kept.decision;
  }
  if (applied !== undefined) {
    core.lastDecided = applied.cid;
    core.lastDigest = applied.digest;
    core.lastTimestampMs = applied.timestampMs;
    core.table.read(new Reader(applied.table));
  }
  restoreHistory(core, content);
  core.nextInstance();
  replayDecisions(core, content);
  for (const cid of content.decisions.keys())
    if (cid > core.instance.cid) core.stranded.add(cid, content.sequences.get(cid)!);
  core.knownDecision = newestInLog(core, content);
  restoreClaims(core, content);
  core.promises.loggedCertificate = Math.max(core.history.certified, core.knownDecision?.cid ?? 0);
  if (content.stopData?.regency === core.regency) {
    const { regency, body, signature } = content.stopData;
    core.change.ownStopData = { regency, body, signature, sequence: 0 };
    core.pen.restoreStopData(regency, body);
  }
  if (log.state === "fresh") return content.proofs;
  // The ballots in which a WRITE or PROPOSE may be forgotten: neither is synced (docs/protocol.md, "What is on disk, and when").
  let lastKnown = Math.max(core.lastDecided, content.state?.lastDecided ?? 0);
  for (const votes of [content.writes, content.accepts, content.decisions]) {
    for (const cid of votes.keys()) lastKnown = Math.max(lastKnown, cid);
  }
  core.pen.burn(core.regency, lastKnown + 1);
  core.promises.knownAtStart = lastKnown;
  if (log.state !== "clean" || content.state?.onProbation) core.promises.probation = { limit: undefined };
  if (core.isLeader) core.accuse("this leader restarted and hands over");
  return content.proofs;
}

interface LoggedDecision extends Omit<DecidedEntry, "bundles"> {
  readonly stored: StoredBodies;
}

function withBundles(core: Core, { stored: { bodies }, ...entry }: LoggedDecision): DecidedEntry {
  assert(bodies !== undefined, "only bundles of old decisions are left in the log");
  return { ...entry, bundles: bodies.map((body) => decodeBundle(core.hasher, core.membership.digest, body)) };
}

/** The decided instance `cid` with this digest, as far as the log holds it. */
function entryOf(
  core: Core,
  content: LogContent,
  cid: number,
  digest: Uint8Array,
): LoggedDecision | undefined {
  const body = content.bodies.get(bodyKey(cid, digest));
  if (body === undefined) return undefined;
  const stable =
    core.checkpointDecision?.cid === cid ? core.checkpointDecision : content.certificates.get(cid);
  // The checkpoint's decision was kept beside the state: the log may have lost its own record of it since.
  const certificate = stable !== undefined && equalBytes(stable.digest, digest) ? stable : undefined;
  const decision = certificate ?? content.decisions.get(cid)?.certificate;
  const accepts: (AcceptSignature | undefined)[] = new Array(core.membership.n).fill(undefined);
  for (const accept of decision?.accepts ?? []) accepts[accept.member] = accept;
  // A report has to name the newest vote of an instance. Where that was for another value it is kept apart (restoreClaims).
  const own = newestIfFor(digest, content.accepts.get(cid));
  const logged = newestIfFor(digest, content.writes.get(cid));
  return {
    cid,
    regency: decision?.regency ?? own?.regency ?? logged?.regency ?? core.regency,
    digest,
    encodedValue: body.value,
    value: decodeValue(body.value),
    stored: {
      bodies: body.bundles,
      bodiesSizeBytes: body.bundlesSizeBytes,
      // The decision that begins a view stands in the log as the end of the one before.
      bodySequence: cid > core.viewStart ? body.sequence : 0,
    },
    accepts,
    claim: own && { regency: own.regency, writes: own.writes },
    loggedIn: logged?.regency ?? 0,
    certificate,
  };
}

/** Instances that are executed already, as far back as the log holds them without a gap. */
function restoreHistory(core: Core, content: LogContent): void {
  const entries: LoggedDecision[] = [];
  let digest = core.lastDigest;
  let cid = core.lastDecided;
  for (; cid > 0; cid--) {
    const entry = entryOf(core, content, cid, digest);
    if (entry === undefined) break;
    entries.push(entry);
    // A view would keep the whole batch of the log in memory.
    digest = entry.value.previousDigest.slice();
  }
  const decision = core.checkpointDecision;
  core.history.reset(cid, decision !== undefined && decision.cid === cid ? decision : undefined);
  for (const entry of entries.reverse()) {
    const { cid, stored } = entry;
    if (cid <= core.lastDecided - RECENT_DECISIONS) core.history.addOld(entry, stored);
    else core.history.add(withBundles(core, entry), stored.bodySequence, cid > core.viewStart);
  }
  core.pastBodies.release(core.disk.durableSequence);
}

/**
 * The newest decision of the log with a full certificate, for a log whose newest records a crash took while the
 * executed state survived: what it certifies must not be reported as claims without end (MAX_CLAIMS).
 */
function newestInLog(core: Core, content: LogContent): DecisionCertificate | undefined {
  const newestFirst = [...content.decisions.keys()].sort((a, b) => b - a);
  for (const cid of newestFirst) {
    if (cid <= core.history.covered) return undefined;
    const { certificate } = content.decisions.get(cid)!;
    const valid = core.checker.valid(certificate);
    if (valid !== undefined) return valid;
  }
  return undefined;
}

/** Decisions that the log holds and the executed state does not. */
function replayDecisions(core: Core, content: LogContent): void {
  for (;;) {
    const cid = core.lastDecided + 1;
    const decision = content.decisions.get(cid);
    const entry = decision && entryOf(core, content, cid, decision.certificate.digest);
    if (entry === undefined || !equalBytes(entry.value.previousDigest, core.lastDigest)) return;
    install(core, withBundles(core, entry), entry.stored.bodySequence);
  }
}

/**
 * Own ACCEPTs and logged WRITEs that no certificate covers yet: they must be reported in every leader change to
 * come.
 */
function restoreClaims(core: Core, content: LogContent): void {
  const { instance } = core;
  const certified = Math.max(core.history.newestCertificate()?.cid ?? 0, core.knownDecision?.cid ?? 0);
  const restore = <T extends WriteEntry | AcceptEntry>(
    votes: ReadonlyMap<number, readonly T[]>,
    loose: (vote: T) => void,
    own: (vote: T, digestKey: string) => void,
  ) => {
    for (const vote of newestOpen(core, votes, certified)) {
      const digestKey = toByteString(vote.digest);
      const logged = content.bodies.get(bodyKey(vote.cid, vote.digest));
      const body = logged?.bundles && { ...logged, bundles: logged.bundles };
      if (vote.cid !== instance.cid) {
        loose(vote);
        if (vote.cid > instance.cid && body !== undefined) append(core.promises.looseBodies, vote.cid, body);
        continue;
      }
      instance.hasPromised = true;
      own(vote, digestKey);
      if (body === undefined) continue;
      restoreBody(core, body);
      instance.bodyLogged = { digestKey, sequence: body.sequence };
    }
  };
  const onDisk = { sequence: 0, durable: true };
  restore(
    content.writes,
    ({ cid, regency, digest }) => core.promises.looseLogged.set(cid, { cid, regency, digest }),
    ({ regency, digest }, digestKey) => {
      instance.logged = { regency, digest, digestKey, ...onDisk };
    },
  );
  restore(
    content.accepts,
    ({ cid, regency, digest, writes }) =>
      core.promises.looseClaims.set(cid, { cid, regency, digest, writes }),
    ({ regency, digest, writes }, digestKey) => {
      instance.accepted = { sinceMs: core.monotonicMs, regency, digest, digestKey, writes, ...onDisk };
    },
  );
}

/** The newest vote of each instance that is neither certified nor decided as voted. */
function* newestOpen<T extends WriteEntry | AcceptEntry>(
  core: Core,
  votes: ReadonlyMap<number, readonly T[]>,
  certified: number,
): Iterable<T> {
  for (const [cid, ofInstance] of votes) {
    if (cid <= certified) continue;
    const newest = newestOf(ofInstance);
    const decided = core.history.get(cid);
    if (decided === undefined || !equalBytes(decided.digest, newest.digest)) yield newest;
  }
}

function newestOf<T extends WriteEntry | AcceptEntry>(votes: readonly T[]): T {
  return votes.reduce((a, b) => (b.regency >= a.regency ? b : a));
}

function newestIfFor<T extends WriteEntry | AcceptEntry>(
  digest: Uint8Array,
  votes: readonly T[] | undefined,
): T | undefined {
  const newest = votes && newestOf(votes);
  return newest !== undefined && equalBytes(newest.digest, digest) ? newest : undefined;
}
