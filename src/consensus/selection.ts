/**
 * What a leader change makes of the ACCEPT claims for one instance (design, section 5; Mod-SMaRt's
 * sound/binds/unbound predicates, with regencies from 1 so that "claims nothing" is no live ballot: W1).
 */

/** A claim as selection sees it; `digestKey` is the digest as a byte string. */
export interface BallotClaim {
  readonly regency: number;
  readonly digestKey: string;
}

export type Selection =
  /** Only this value may be proposed. */
  | { readonly kind: "bound"; readonly claim: BallotClaim }
  /** Any valid value may be proposed: nothing can have been decided. */
  | { readonly kind: "free" }
  /** These reports do not tell yet; more are needed. */
  | { readonly kind: "wait" };

/**
 * The rule: over the reports of at least a quorum, a claim (b, v) is bound when a quorum of them claim
 * nothing, or a ballot lower than b, or exactly (b, v); the highest bound one is taken. If a quorum claim
 * nothing, anything may be proposed.
 *
 * @param reports one entry per report; undefined when it claims nothing for the instance
 */
export function selectValue(quorum: number, reports: readonly (BallotClaim | undefined)[]): Selection {
  let best: BallotClaim | undefined;
  let silent = 0;
  for (const claim of reports) {
    if (claim === undefined) {
      silent += 1;
      continue;
    }
    let agreeing = 0;
    for (const other of reports) {
      if (
        other === undefined ||
        other.regency < claim.regency ||
        (other.regency === claim.regency && other.digestKey === claim.digestKey)
      ) {
        agreeing += 1;
      }
    }
    if (agreeing >= quorum && (best === undefined || claim.regency > best.regency)) best = claim;
  }
  if (best !== undefined) return { kind: "bound", claim: best };
  return silent >= quorum ? { kind: "free" } : { kind: "wait" };
}

/** What one report says of one instance. */
export interface InstanceReport {
  readonly accepted: BallotClaim | undefined;
  /** The reporter's last logged WRITE; nothing but its own word stands behind it. */
  readonly logged: BallotClaim | undefined;
}

/**
 * The whole rule for one instance: the ACCEPT claims as above, and then what all members together may have
 * decided by logged WRITEs in a ballot above the bound claim. In that case every correct reporter says so, and
 * at most f of the reporters are not correct. So a value that all but f reports name is bound: more than f, hence
 * a correct member, stand behind it, and no second value can have as many.
 */
export function selectForInstance(
  { quorum, f }: { readonly quorum: number; readonly f: number },
  reports: readonly InstanceReport[],
): Selection {
  const selection = selectValue(
    quorum,
    reports.map((report) => report.accepted),
  );
  if (selection.kind === "wait") return selection;
  const above = selection.kind === "bound" ? selection.claim.regency : 0;
  const named = new Map<string, { readonly claim: BallotClaim; count: number }>();
  for (const { logged } of reports) {
    if (logged === undefined || logged.regency <= above) continue;
    const same = named.get(logged.digestKey);
    if (same === undefined) named.set(logged.digestKey, { claim: logged, count: 1 });
    else same.count += 1;
  }
  for (const { claim, count } of named.values()) {
    if (count >= reports.length - f) return { kind: "bound", claim };
  }
  return selection;
}

/**
 * The reports that a leader goes by, of all that it has. A claim proves that a correct member once found the value right,
 * not that anybody still has it: that member may have restarted since, and the claim may be a faulty member's. Nobody could
 * vote for such a value, so the reports that claim it are left out, and another value, or none, is bound by the others.
 *
 * That is safe, because nothing is taken from the rule above: what it makes of ANY quorum of reports can be proposed, and a
 * value that was decided is bound in every one of them. And it gets stuck no more than before: a value in the reports of
 * correct members can be had of them, so theirs, which are a quorum, all stay at last.
 *
 * @param lostIn bound values that cannot be had by what these reports bind; undefined where they do not settle it
 * @returns undefined where no quorum is left: further reports are needed, or one of the values
 */
export function withoutLostValues<Report, Lost>(
  reports: readonly Report[],
  quorum: number,
  lostIn: (reports: readonly Report[]) => readonly Lost[] | undefined,
  claims: (report: Report, lost: Lost) => boolean,
): readonly Report[] | undefined {
  let left = reports;
  while (left.length >= quorum) {
    const lost = lostIn(left);
    if (lost === undefined) return undefined;
    if (lost.length === 0) return left;
    const rest = left.filter((report) => !lost.some((value) => claims(report, value)));
    if (rest.length === left.length) return undefined;
    left = rest;
  }
  return undefined;
}
