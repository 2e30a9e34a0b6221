/** What a member reports when it enters a regency: its newest certificate, and what it has vouched for since. */
import { MAX_CLAIMS } from "../base/limits.ts";
import type { Core } from "./core.ts";
import type { AcceptClaim, LoggedWrite, StopDataBody, WriteSignature } from "./messages.ts";

export function composeStopData(core: Core): StopDataBody {
  let decided = core.history.newestCertificate();
  // After a restart the log may hold no certificate but that of the stable checkpoint it was cut at, or one of an
  // instance that the history does not reach back to.
  for (const other of [core.checkpointDecision, core.knownDecision]) {
    if (other !== undefined && other.cid > (decided?.cid ?? 0)) decided = other;
  }
  const certified = decided?.cid ?? 0;
  const claims: AcceptClaim[] = [];
  const logged: LoggedWrite[] = [];
  // A decision without full certificate is reported as what it can be proved to be: an ACCEPT claim, a logged
  // WRITE, or both.
  for (let cid = certified + 1; cid <= core.lastDecided; cid++) {
    const entry = core.history.get(cid);
    if (entry === undefined) continue;
    if (entry.claim !== undefined) pushClaim(core, claims, cid, entry.digest, entry.claim);
    if (entry.loggedIn > 0) logged.push({ cid, regency: entry.loggedIn, digest: entry.digest });
  }
  // What the certificate covers needs no claim, and this member may have lost the state that it stands for.
  const { accepted, logged: own, cid } = core.instance;
  if (cid > certified) {
    if (own !== undefined) logged.push({ cid, regency: own.regency, digest: own.digest });
    if (accepted !== undefined) pushClaim(core, claims, cid, accepted.digest, accepted);
  }
  for (const loose of [core.promises.looseClaims, core.promises.looseLogged]) {
    for (const looseCid of loose.keys()) if (looseCid <= certified) loose.delete(looseCid);
  }
  for (const [looseCid, claim] of core.promises.looseClaims) {
    if (!claims.some((other) => other.cid === looseCid))
      pushClaim(core, claims, looseCid, claim.digest, claim);
  }
  for (const [looseCid, write] of core.promises.looseLogged) {
    if (!logged.some((other) => other.cid === looseCid)) logged.push(write);
  }
  claims.sort((a, b) => a.cid - b.cid);
  logged.sort((a, b) => a.cid - b.cid);
  return {
    regency: core.regency,
    decided,
    claims: claims.slice(-MAX_CLAIMS),
    logged: logged.slice(-MAX_CLAIMS),
  };
}

function pushClaim(
  core: Core,
  claims: AcceptClaim[],
  cid: number,
  digest: Uint8Array,
  claim: { readonly regency: number; readonly writes: readonly WriteSignature[] },
): void {
  const writes: WriteSignature[] = [];
  // WRITE signatures were not checked when counted; those of correct members, at least f+1, are valid. That many
  // prove the claim, and a SYNC with the reports of all must fit one message.
  for (const write of claim.writes) {
    if (writes.length > core.membership.f) break;
    if (core.checker.write({ cid, regency: claim.regency, digest }, write)) writes.push(write);
  }
  claims.push({ cid, regency: claim.regency, digest, writes });
}
