/** Certificates for what is decided here: a fast instance leaves none, and those who are behind need one (catch-up.ts). */
import type { Core } from "./core.ts";
import type { DecisionCertificate, Message } from "./messages.ts";
import { broadcastDecided, signAccept, signDecided } from "./votes.ts";

/**
 * Uncertified decisions after which the newest certificate is checked without anybody asking: those of two certifying
 * instances, and a few more until the ACCEPTs of the second are here.
 */
export const CERTIFY_LAG = 40;
/** A learner is given decisions so often at most: for each time members sign, and one checks, a certificate. */
export const LEARNER_INTERVAL_MS = 10;

/**
 * Signs a DECIDED for a certifying instance that was decided by the WRITEs of all, once the next one is decided, since
 * nobody waits for it: its certificate covers those before it, too. On ticks (`idle`) without a next one.
 */
export function signCertifying(core: Core, idle: boolean): void {
  const { lastDecided, history, isEnding } = core;
  // With the certificate of its last instance a view ends: there is no next one, and all wait.
  const cid = isEnding ? lastDecided : lastDecided - (lastDecided % core.options.certifyInstances);
  if (cid <= history.certified || (cid === lastDecided && !idle && !isEnding)) return;
  const entry = history.get(cid);
  if (entry === undefined || entry.loggedIn !== entry.regency || core.lag.toldDecided === cid) return;
  const message = entry.accepts[core.self]?.late === false ? undefined : signDecided(core, cid);
  if (message === undefined) return;
  core.lag.toldDecided = cid;
  broadcastDecided(core, message);
}

/** Sees to it that certificates keep up with decisions, so that no leader change has much to report. */
export function keepCertified(core: Core): void {
  // Who is left behind in a view that has ended gets this from those that are in the next one.
  if (core.isEnding) {
    completeCertificate(core);
    logEnd(core);
  }
  if (core.lastDecided - core.promises.loggedCertificate >= CERTIFY_LAG) {
    logCertificate(core);
    if (core.lastDecided - core.promises.loggedCertificate >= CERTIFY_LAG) completeCertificate(core);
  }
  // A member on probation votes again when there is a certificate, and that may be the one thing it waits for.
  const limit = core.promises.probation?.limit;
  if (limit !== undefined && core.lastDecided >= limit.cid && core.history.covered < limit.cid) {
    completeCertificate(core);
  }
}

/**
 * Checks the certificate of the newest decision, and asks for ACCEPTs where it is short of a quorum: a fast
 * instance had none, or a signature was bad.
 */
export function completeCertificate(core: Core, intervalMs = core.options.resendIntervalMs): void {
  if (core.lastDecided === 0 || core.history.certify(core.lastDecided) !== undefined) return;
  if (core.history.get(core.lastDecided) === undefined) return;
  if (core.monotonicMs - core.lag.certificateAskedAtMs < intervalMs) return;
  core.lag.certificateAskedAtMs = core.monotonicMs;
  signDecided(core, core.lastDecided);
  core.broadcast({ type: "acceptRequest", cid: core.lastDecided });
}

/** A certificate alone travels as a run without instances. */
export function asProof(certificate: DecisionCertificate): Message {
  return { type: "decisions", first: certificate.cid + 1, instances: [], links: [], certificate };
}

/** The own ACCEPT of the instance in progress, once it is on disk: it may be given again and again. */
function ownAccept(core: Core): Extract<Message, { type: "accept" }> | undefined {
  const { accepted, cid } = core.instance;
  return accepted?.durable === true ? signAccept(core, cid, accepted)?.message : undefined;
}

export function onAcceptRequest(core: Core, from: number, cid: number): void {
  if (!core.mayAnswer("accept", from, LEARNER_INTERVAL_MS / 2)) return;
  const message = cid === core.instance.cid ? ownAccept(core) : signDecided(core, cid);
  if (message !== undefined) core.send(from, message);
}

/** Puts the newest certificate into the log, unless it is there. A decision's own record has its ACCEPTs unchecked. */
export function logCertificate(core: Core): void {
  const certificate = core.history.newestCertificate();
  if (certificate === undefined || certificate.cid <= core.promises.loggedCertificate) return;
  core.promises.loggedCertificate = certificate.cid;
  core.disk.append({ type: "decision", certificate, body: undefined }, false);
}

/** Puts the certificate of the last decision into the log, where a view may have ended with it: others may have it from here alone. */
export function logEnd(core: Core): void {
  if (core.endRecord.cid === core.lastDecided) return;
  const certificate = core.history.certify(core.lastDecided);
  if (certificate === undefined) return;
  const sequence = core.disk.append({ type: "decision", certificate, body: undefined }, true);
  core.endRecord = { cid: core.lastDecided, sequence };
}

/** Whether that is on disk. */
export function isEndProven(core: Core): boolean {
  const { cid, sequence } = core.endRecord;
  return cid === core.lastDecided && sequence <= core.disk.durableSequence;
}
