/** What turned out wrong in the state of this master since it was started, and how far it is with looking at all of it. */
import type { Finding, StateCheckStatus } from "../gateway/backend.ts";
import type { TraceEvent } from "../replica/contract.ts";
import type { StateTrouble } from "../replica/divergence.ts";
import type { Inspection } from "../replica/inspection.ts";
import type { Miswrite } from "../replica/write-trail.ts";

/** The oldest make room. */
const FINDINGS_MAX = 16;

/** Of one that may not vote yet. */
export const LOST_DATA =
  "its data was lost or damaged: it votes again once a quorum of the others has brought it up to date";

/** Of a master with which no other one has ever agreed. */
const OTHER_BEGINNING =
  "no other master holds what this one holds: it began with another state (kmmr restore of another snapshot, or of none?)";

const OTHERWISE = "was executed otherwise than by other masters";

function divergenceOf({
  cid,
  operations,
  sinceBeginning,
}: Extract<TraceEvent, { kind: "diverged" }>): string {
  if (sinceBeginning) return OTHER_BEGINNING;
  const what = operations.length === 0 ? "" : ` (${operations.join(", ")})`;
  return `instance ${cid}${what} ${OTHERWISE}`;
}

/** What is wrong with the state here and what becomes of it, for people; undefined when nothing is. */
export function troubleOf({
  divergedAt,
  isMended,
  isDamage,
  sinceBeginning,
}: StateTrouble): string | undefined {
  if (divergedAt === undefined) return undefined;
  const what = isDamage
    ? "its data was changed or damaged (kmmr check says what)"
    : sinceBeginning
      ? OTHER_BEGINNING
      : `instance ${divergedAt} ${OTHERWISE}`;
  const next = isMended
    ? sinceBeginning
      ? "it takes that of the others, unless as many say this as do not"
      : "the state is being put right"
    : sinceBeginning
      ? "as many say this as do not: begin anew, with one snapshot and one genesis for all, or say whose is right (kmmr execution)"
      : "and again so: run one version of kmmr on all masters, and restart those that say this; if that does not help, say " +
        "whose execution is right (kmmr execution)";
  // The name of etcd's alarm: /readyz looks for it.
  return `alarm:CORRUPT ${what}; ${next}`;
}

export class StateFindings {
  /** Of the view in force. */
  readonly #inspection: () => Pick<Inspection, "ask" | "report">;
  readonly #findings: Finding[] = [];
  #checkedAtMs = 0;

  constructor(inspection: () => Pick<Inspection, "ask" | "report">) {
    this.#inspection = inspection;
  }

  /** Has all be looked at, at once. */
  ask(): void {
    this.#inspection().ask();
  }

  status(): StateCheckStatus {
    const { isAsked, checkedBytes, totalBytes } = this.#inspection().report;
    return {
      isAsked,
      checkedBytes,
      totalBytes,
      checkedAtMs: this.#checkedAtMs,
      findings: this.#findings,
    };
  }

  trace(event: TraceEvent): void {
    const nowMs = Date.now();
    switch (event.kind) {
      case "diverged":
        this.#add(nowMs, divergenceOf(event));
        break;
      case "miswritten":
        this.#narrow(event);
        break;
      case "damaged":
        this.#add(nowMs, event.what, event.differences);
        break;
      case "mended":
        this.#mended(nowMs, event.differences);
        break;
      case "inspected":
        this.#checkedAtMs = nowMs;
        break;
      default:
    }
  }

  #add(foundAtMs: number, what: string, differences: Finding["differences"] = []): void {
    this.#findings.push({ foundAtMs, mendedAtMs: 0, what, differences });
    if (this.#findings.length > FINDINGS_MAX) this.#findings.shift();
  }

  /** Until now only the instance was known in which the others noticed it. */
  #narrow({ operations, differences }: Miswrite): void {
    const at = this.#findings.findLastIndex(({ what }) => what.endsWith(OTHERWISE));
    const finding = this.#findings[at];
    if (finding === undefined) return;
    const what = `${operations.join(" or ") || "a write that came of no operation"} ${OTHERWISE}`;
    this.#findings[at] = { ...finding, what, differences };
  }

  #mended(mendedAtMs: number, known: Finding["differences"]): void {
    const last = this.#findings.pop();
    // One that was found before a restart is not here.
    if (last === undefined) return;
    const differences = known.length > 0 ? known : last.differences;
    this.#findings.push({ ...last, mendedAtMs, differences });
  }
}
