/** From the reports of a leader change to the values that they bind, instance by instance (selection.ts). */
import { toByteString } from "../base/bytes.ts";
import type { Membership } from "./membership.ts";
import type { LoggedWrite, StopDataBody } from "./messages.ts";
import { type BallotClaim, selectForInstance } from "./selection.ts";

/** What the reports settle, or undefined while they leave an instance open. */
export function settledBy(
  membership: Membership,
  reports: readonly StopDataBody[],
): { highest: StopDataBody["decided"]; bindings: Map<number, BallotClaim> } | undefined {
  let highest: StopDataBody["decided"];
  const named = new Set<number>();
  for (const report of reports) {
    if (report.decided !== undefined && report.decided.cid > (highest?.cid ?? 0)) highest = report.decided;
    for (const { cid } of report.claims) named.add(cid);
    for (const { cid } of report.logged) named.add(cid);
  }
  const bindings = new Map<number, BallotClaim>();
  for (const cid of named) {
    if (cid <= (highest?.cid ?? 0)) continue;
    const said = reports.map(({ claims, logged }) => ({
      accepted: claimFor(claims, cid),
      logged: claimFor(logged, cid),
    }));
    const selection = selectForInstance(membership, said);
    if (selection.kind === "wait") return undefined;
    // Nothing follows from a free one for those above it: a report names the newest instances only (MAX_CLAIMS).
    if (selection.kind === "bound") bindings.set(cid, selection.claim);
  }
  return { highest, bindings };
}

/** The one of these votes that is of this instance. */
export function claimFor(claims: readonly LoggedWrite[], cid: number): BallotClaim | undefined {
  const claim = claims.find((candidate) => candidate.cid === cid);
  return claim && { regency: claim.regency, digestKey: toByteString(claim.digest) };
}

/** Whether these votes have one for this value in its instance. */
export function hasVoteFor(
  votes: readonly LoggedWrite[],
  { cid, digestKey }: { readonly cid: number; readonly digestKey: string },
): boolean {
  return claimFor(votes, cid)?.digestKey === digestKey;
}
