/**
 * What convicts members, from where this one finds it, or is shown it, until it stands in the state of all. A member that is
 * shut out hears of nothing else any more, and so learns why.
 */
import { DecodeError, readIf } from "../base/codec.ts";
import { VOTE_LANE_SIZE_BYTES } from "../base/limits.ts";
import { CAUGHT, type Core } from "../consensus/core.ts";
import {
  type Conviction,
  decodeEvidence,
  type Evidence,
  encodeEvidence,
  exhibitOf,
  isDissent,
} from "../consensus/evidence.ts";
import { encodeMessage } from "../consensus/messages.ts";
import { laneFor } from "../consensus/outbox.ts";
import { MALFORMED_UNITS } from "../consensus/work-budget.ts";
import type { ClusterOperation } from "./cluster-operation.ts";
import type { ClusterState } from "./cluster-state.ts";
import type { TraceEvent } from "./contract.ts";
import { DISSENT_RULES, rulesFor } from "./proof-rules.ts";

/** A proof is ordered as often as this until it is executed. */
const ORDER_INTERVAL_MS = 1_000;
/** A member that is shut out is told why as often as this, while it says anything. */
const WHY_INTERVAL_MS = 1_000;
/** To hash and read so much of a proof takes no longer than to check a signature. */
const PROOF_BYTES_PER_UNIT = 8_192;

export interface ProofsHost {
  readonly core: Core;
  readonly cluster: ClusterState;
  trace(event: TraceEvent): void;
  order(operation: ClusterOperation): void;
}

interface Proof {
  readonly conviction: Conviction;
  readonly evidence: Evidence;
  orderedAtMs: number;
  /** From the log: perhaps it never left. */
  isUntold?: boolean;
}

export class Proofs {
  readonly #host: ProofsHost;
  /** Those that are not in the state yet: one of each kind against each member. */
  readonly #proofs = new Map<string, Proof>();
  /** Members that have shown this one what convicts it. */
  readonly #shownBy = new Set<number>();
  #shown: Conviction | undefined;

  constructor(host: ProofsHost) {
    this.#host = host;
  }

  /**
   * What this member was shut out for, if it was: by what it has executed itself, or by the word of more than f others, who
   * say nothing else to it any more.
   */
  get shutOutFor(): Conviction | undefined {
    const { core, cluster } = this.#host;
    const { convictions } = cluster;
    if (convictions.shutOut.has(core.self)) return convictions.against(core.self);
    return this.#shownBy.size > core.membership.f ? this.#shown : undefined;
  }

  /** Another view has begun: what was signed in the one before convicts as well. */
  takeOver(before: Proofs): void {
    for (const [name, proof] of before.#proofs) this.#proofs.set(name, proof);
  }

  /** Before the first step: what an earlier life has found, or was shown, and has checked then. */
  restore(logged: readonly Uint8Array[]): void {
    const { convictions } = this.#host.cluster;
    for (const bytes of logged) {
      const evidence = decodeEvidence(bytes);
      // A member that has lost its state knows no view but its own.
      const conviction = readIf(() => convictions.read(evidence), bytes);
      if (conviction === undefined || convictions.has(conviction)) continue;
      this.#proofs.set(nameOf(conviction, evidence), {
        conviction,
        evidence,
        orderedAtMs: 0,
        isUntold: !isDissent(evidence),
      });
    }
  }

  /** Appends all to the log, where that is cut or a view begins. Returns the sequence of the last record, 0 for none. */
  logAll(): number {
    const { convictions } = this.#host.cluster;
    const open = [...this.#proofs.values()].filter(({ conviction }) => !convictions.has(conviction));
    return Math.max(0, ...open.map(({ evidence }) => this.#log(evidence)));
  }

  #log(evidence: Evidence): number {
    return this.#host.core.disk.append({ type: "proof", evidence: encodeEvidence(evidence) }, true);
  }

  /** This member has found what convicts another one: all shall have it, and a leader is replaced before that is ordered. */
  convict(evidence: Evidence): void {
    const { core, cluster } = this.#host;
    let conviction: Conviction;
    try {
      conviction = cluster.convictions.read(evidence);
    } catch (error) {
      // It is made of what others sent: a liar that gets away is better than one that ends this member.
      if (!(error instanceof DecodeError)) throw error;
      const { member, first, second } = evidence;
      const exhibit = exhibitOf(evidence);
      const proof = (exhibit === undefined ? [first, second] : [first]).map((signed) => ({
        member,
        ...signed,
      }));
      core.report("unsound", member, `what it signed makes no proof: ${error.message}`, proof, exhibit);
      return;
    }
    if (this.#isKnown(conviction, evidence, encodeEvidence(evidence).length)) return;
    if (isDissent(evidence)) {
      // Nothing hangs on it: it is ordered with a tick.
      this.#proofs.set(nameOf(conviction, evidence), { conviction, evidence, orderedAtMs: 0 });
      return;
    }
    this.#keep(conviction, evidence, 0);
    this.#tell(conviction, evidence);
    this.order();
  }

  #tell({ member }: Conviction, evidence: Evidence): void {
    const { core } = this.#host;
    const bytes = encodeMessage({ type: "proof", evidence: encodeEvidence(evidence) });
    for (let to = 0; to < core.membership.n; to++) {
      if (to !== core.self && core.membership.numberOf(to) !== member)
        core.sendBytes(to, bytes, laneFor(bytes));
    }
  }

  /** @param orderedAtMs when somebody was about to order it, 0 for nobody */
  #keep(conviction: Conviction, evidence: Evidence, orderedAtMs: number): void {
    const { core, cluster } = this.#host;
    this.#proofs.set(nameOf(conviction, evidence), { conviction, evidence, orderedAtMs });
    // Else a liar would get away where all that have it crash before it is ordered.
    core.disk.whenDurable(this.#log(evidence), () =>
      this.#host.trace({
        kind: "proofLogged",
        member: conviction.member,
        rules: cluster.admits(evidence) ? 0 : Math.max(DISSENT_RULES, rulesFor(evidence)),
      }),
    );
    this.#accuseIfLeads(conviction);
  }

  #accuseIfLeads({ member }: Conviction): void {
    const { core } = this.#host;
    if (member === core.membership.numberOf(core.leader)) core.accuse(CAUGHT);
  }

  /** A large proof is of no use beside another one: a liar could have all order hundreds of kilobytes of each kind against itself. */
  #isKnown(conviction: Conviction, shown: Evidence, sizeBytes: number): boolean {
    const { cluster } = this.#host;
    if (this.#proofs.has(nameOf(conviction, shown)) || cluster.convictions.has(conviction)) return true;
    if (sizeBytes <= VOTE_LANE_SIZE_BYTES) return false;
    if (cluster.convictions.records.some(({ member }) => member === conviction.member)) return true;
    return [...this.#proofs.values()].some(
      ({ conviction: { member }, evidence }) =>
        member === conviction.member && !isDissent(evidence) && cluster.admits(evidence),
    );
  }

  /** Another member shows what convicts somebody. */
  onProof(from: number, bytes: Uint8Array): void {
    const { core, cluster } = this.#host;
    const { convictions } = cluster;
    let evidence: Evidence;
    let conviction: Conviction;
    try {
      evidence = decodeEvidence(bytes);
      conviction = convictions.read(evidence);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      // It may be of a view that this member has yet to hear of.
      core.budget.charge(from, MALFORMED_UNITS);
      return;
    }
    // It deposes no leader, and tells nobody that it is shut out.
    if (isDissent(evidence)) return;
    const isOwn = conviction.member === core.membership.numberOf(core.self);
    if (isOwn ? this.#shownBy.has(from) : this.#isKnown(conviction, evidence, bytes.length)) return;
    core.budget.charge(from, 1 + core.membership.n + Math.floor(bytes.length / PROOF_BYTES_PER_UNIT));
    if (!convictions.isProven(evidence)) core.report("untrue", from, "shows a proof that is none");
    else if (isOwn) {
      this.#shownBy.add(from);
      this.#shown = conviction;
    } else this.#keep(conviction, evidence, core.monotonicMs);
  }

  /** A member that is shut out says something, and may not know why nobody answers. */
  tellWhy(member: number): void {
    const { core, cluster } = this.#host;
    if (!core.mayAnswer("why", member, WHY_INTERVAL_MS)) return;
    const record = cluster.convictions.against(member);
    if (record === undefined) return;
    const bytes = encodeMessage({ type: "proof", evidence: encodeEvidence(record.evidence) });
    core.effects.push({ type: "send", to: member, lane: laneFor(bytes), bytes });
  }

  /** Orders a proof that is due, one at a time: of the operations of this kind in a bundle only the first is executed. */
  order(): void {
    const { cluster, core } = this.#host;
    for (const [name, proof] of this.#proofs) {
      if (!cluster.convictions.has(proof.conviction)) continue;
      this.#proofs.delete(name);
      // Those that were decided together with it were refused.
      for (const other of this.#proofs.values()) other.orderedAtMs = 0;
    }
    for (const proof of this.#proofs.values()) {
      if (!proof.isUntold) continue;
      proof.isUntold = false;
      this.#accuseIfLeads(proof.conviction);
      this.#tell(proof.conviction, proof.evidence);
    }
    for (const proof of this.#proofs.values()) {
      if (!cluster.admits(proof.evidence)) continue;
      if (proof.orderedAtMs > 0 && core.monotonicMs - proof.orderedAtMs < ORDER_INTERVAL_MS) continue;
      // Copies do not pile up while nothing is decided.
      if (core.outbox.sizeBytes > 0 && core.timers.lastDecidedAtMs < proof.orderedAtMs) continue;
      proof.orderedAtMs = core.monotonicMs;
      this.#host.order({ type: "convict", evidence: proof.evidence });
      return;
    }
  }
}

/** With the rules, so that a proof that has to wait for them takes no other's place. */
function nameOf({ member, offence }: Conviction, evidence: Evidence): string {
  return `${member} ${offence} ${rulesFor(evidence)}`;
}
