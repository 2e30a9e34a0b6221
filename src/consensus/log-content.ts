/** One pass over the log at a start: what its records say, by instance. What follows from that is in recovery.ts. */
import { toByteString } from "../base/bytes.ts";
import { unshared } from "../base/slab.ts";
import type { Core } from "./core.ts";
import { RECENT_DECISIONS } from "./decision-history.ts";
import { setRegency } from "./leader-change.ts";
import { decodeLogEntry, type InstanceBody, type LogEntry } from "./log-records.ts";
import type { DecisionCertificate } from "./messages.ts";

type Without<Type extends LogEntry["type"]> = Omit<Extract<LogEntry, { type: Type }>, "body">;
export type WriteEntry = Without<"write">;
export type AcceptEntry = Without<"accept">;

export type LogRecords = Iterable<{ readonly sequence: number; readonly record: Uint8Array }>;

export interface LoggedBody {
  readonly value: Uint8Array;
  /** Undefined where they were executed long ago, and can be read again: a log holds hundreds of MiB of those. */
  readonly bundles: readonly Uint8Array[] | undefined;
  readonly bundlesSizeBytes: number;
  /** The record that has it. */
  readonly sequence: number;
}

export interface LogContent {
  /** Own logged WRITEs by instance, newest regency last. */
  readonly writes: Map<number, WriteEntry[]>;
  /** Own ACCEPTs by instance, newest regency last. */
  readonly accepts: Map<number, AcceptEntry[]>;
  readonly decisions: Map<number, Without<"decision">>;
  /** Of the instances of stable checkpoints. No other certificate is logged soon after one of these (certifying.ts). */
  readonly certificates: Map<number, DecisionCertificate>;
  /** By `bodyKey`. */
  readonly bodies: Map<string, LoggedBody>;
  /** The records of each instance. */
  readonly sequences: Map<number, number[]>;
  readonly proofs: Uint8Array[];
  stopData: Extract<LogEntry, { type: "stopData" }> | undefined;
  state: Extract<LogEntry, { type: "state" }> | undefined;
}

/** Names the value with this digest in an instance. */
export function bodyKey(cid: number, digest: Uint8Array): string {
  return `${cid}:${toByteString(digest)}`;
}

/**
 * Gives the pen its promises and the core its regency on the way. Throws DecodeError.
 * @param executedCid how far the executed state goes
 */
export function readLog(core: Core, records: LogRecords, executedCid: number): LogContent {
  const content: LogContent = {
    writes: new Map(),
    accepts: new Map(),
    decisions: new Map(),
    certificates: new Map(),
    bodies: new Map(),
    sequences: new Map(),
    proofs: [],
    stopData: undefined,
    state: undefined,
  };
  const isOld = (cid: number) =>
    core.pastBodies.canRead && cid > core.viewStart && cid <= executedCid - RECENT_DECISIONS;
  const keep = (cid: number, digest: Uint8Array, body: InstanceBody | undefined, sequence: number) => {
    if (body !== undefined) content.bodies.set(bodyKey(cid, digest), loggedBody(body, sequence, isOld(cid)));
    core.disk.noteRecord(cid, sequence);
    append(content.sequences, cid, sequence);
  };
  const enter = (authority: { readonly regency: number } & Parameters<typeof setRegency>[1]) => {
    if (authority.regency > core.regency) setRegency(core, authority);
  };
  for (const { sequence, record } of records) {
    const entry = decodeLogEntry(record);
    switch (entry.type) {
      case "write":
      case "accept": {
        const { body, ...vote } = entry;
        core.pen.promise(vote);
        if (vote.type === "write") append(content.writes, vote.cid, vote);
        else append(content.accepts, vote.cid, vote);
        keep(vote.cid, vote.digest, body, sequence);
        break;
      }
      case "decision": {
        const { body, ...decision } = entry;
        const { cid, digest } = decision.certificate;
        core.pen.restoreDecision(cid, digest);
        content.decisions.set(cid, decision);
        keep(cid, digest, body, sequence);
        break;
      }
      case "regency":
        enter(entry.authority);
        break;
      case "stop":
        core.change.stopTarget = Math.max(core.change.stopTarget, entry.regency);
        break;
      case "stopData":
        content.stopData = entry;
        break;
      case "proof":
        content.proofs.push(entry.evidence);
        break;
      case "state":
        if (entry.authority !== undefined) enter(entry.authority);
        core.change.stopTarget = Math.max(core.change.stopTarget, entry.stopped);
        if (entry.decision !== undefined) content.certificates.set(entry.decision.cid, entry.decision);
        content.state = entry;
        break;
    }
  }
  return content;
}

function loggedBody({ value, bundles }: InstanceBody, sequence: number, isOld: boolean): LoggedBody {
  const bundlesSizeBytes = bundles.reduce((sum, bundle) => sum + bundle.length, 0);
  // A view would keep the whole batch of the log in memory.
  return { value: unshared(value), bundles: isOld ? undefined : bundles, bundlesSizeBytes, sequence };
}

/** Adds to the list of an instance. */
export function append<T>(byInstance: Map<number, T[]>, cid: number, item: T): void {
  const before = byInstance.get(cid);
  if (before === undefined) byInstance.set(cid, [item]);
  else before.push(item);
}
