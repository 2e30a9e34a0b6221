/** The votes that a member signs, with what they say of its execution, and how they come to the disk first. */
import type { Bundle } from "./bundle.ts";
import type { Core } from "./core.ts";
import type { KeptValue, OwnAccept, SignedAccept } from "./instance.ts";
import type { InstanceBody, LogEntry } from "./log-records.ts";
import type { ExecutionReport, Message } from "./messages.ts";

/** A vote reports the execution this many instances back, so that all members report the same one. */
export const EXECUTION_REPORT_DISTANCE = 2;
const NO_HASH = new Uint8Array(32);

/** What a vote in instance `cid` says of this member's execution. */
export function executionFor(core: Core, cid: number): ExecutionReport {
  const reported = cid - EXECUTION_REPORT_DISTANCE;
  const isTold = reported > 0 && !core.application.isStateUnproven();
  const executionHash = isTold ? core.application.executionHash(reported) : undefined;
  if (executionHash === undefined) return { executedCid: 0, executionHash: NO_HASH };
  return { executedCid: reported, executionHash };
}

/** What the record of an own vote says beside the value. */
type OwnVote =
  | Omit<Extract<LogEntry, { type: "write" }>, "cid" | "digest" | "body">
  | Omit<Extract<LogEntry, { type: "accept" }>, "cid" | "digest" | "body">;

/** Value and bodies for a record of the instance in progress; undefined where the log holds them. */
export function bodyToLog(
  core: Core,
  digestKey: string,
  value: Uint8Array,
  bundles: readonly Bundle[],
): InstanceBody | undefined {
  if (core.instance.bodyLogged?.digestKey === digestKey) return undefined;
  return { value, bundles: bundles.map((bundle) => bundle.encoded) };
}

/**
 * Appends the record of an own vote for a complete value, with that and its bodies unless the log holds them. Returns
 * the record's sequence.
 */
export function appendVote(
  core: Core,
  vote: OwnVote,
  { encoded, digest, digestKey }: KeptValue,
  bundles: readonly Bundle[],
): number {
  const { cid } = core.instance;
  const body = bodyToLog(core, digestKey, encoded, bundles);
  const sequence = core.disk.append({ ...vote, cid, digest, body }, true);
  core.pen.promise({ type: vote.type, regency: vote.regency, cid, digest });
  core.disk.noteRecord(cid, sequence);
  if (body !== undefined) core.instance.bodyLogged = { digestKey, sequence };
  return sequence;
}

/** Sends an own vote once its record is on disk. */
export function sendOnceDurable(
  core: Core,
  own: { readonly sequence: number; durable: boolean },
  send: () => void,
): void {
  const { instance } = core;
  core.disk.whenDurable(own.sequence, () => {
    own.durable = true;
    instance.hasPromised = true;
    send();
  });
}

/** The own ACCEPT, signed at most once for each that is on disk or on its way there; undefined when it may not be given. */
export function signAccept(core: Core, cid: number, own: OwnAccept): SignedAccept | undefined {
  if (own.signed !== undefined) return own.signed;
  const { regency, digest } = own;
  const report = executionFor(core, cid);
  const signature = core.pen.accept(cid, regency, digest, report);
  if (signature === undefined) return undefined;
  own.signed = {
    accept: { member: core.self, signature, ...report, late: false },
    message: { type: "accept", regency, cid, digest, ...report, signature },
  };
  return own.signed;
}

/** This member's DECIDED for an instance, once its decision is on disk. */
export function signDecided(core: Core, cid: number): Extract<Message, { type: "decided" }> | undefined {
  if (core.isLearner) return undefined;
  // Of what was executed before the log begins only the last digest is known.
  const entry = core.history.get(cid);
  const digest = entry?.digest ?? (cid === core.lastDecided && cid > 0 ? core.lastDigest : undefined);
  if (digest === undefined || core.promises.previousSequence > core.disk.durableSequence) return undefined;
  const report = executionFor(core, cid);
  const signature = core.pen.decided(cid, digest, report);
  if (signature === undefined) return undefined;
  core.history.addAccept(cid, digest, { member: core.self, signature, ...report, late: true });
  return { type: "decided", cid, digest, ...report, signature };
}

/** Sends the own DECIDED to all, and notes that they have it. */
export function broadcastDecided(core: Core, message: Extract<Message, { type: "decided" }>): void {
  const entry = core.history.get(message.cid);
  if (entry !== undefined) entry.isUntold = false;
  core.broadcast(message);
}
