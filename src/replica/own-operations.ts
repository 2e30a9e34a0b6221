/** Operations that a member orders for itself. Their results tell it nothing: what they change it sees in the state. */

import type { Core } from "../consensus/core.ts";
import { type Bundling, NOBODY } from "./bundling.ts";
import type { Checkpoints } from "./checkpoints.ts";
import type { AnyOperation } from "./cluster-operation.ts";
import { CHECKPOINT_ASKED_MS, type ClusterState } from "./cluster-state.ts";
import type { Outputs } from "./outputs.ts";
import { Proofs } from "./proofs.ts";

/** The others are told what this member knows as often as this, until it is executed. */
const TELL_INTERVAL_MS = 1_000;
/** A checkpoint stands behind one of so many instances, and where nobody writes each of these questions is one. */
const ASK_CHECKPOINT_INTERVAL_MS = 100;
/** What a checkpoint is given to become stable, before another one is asked for in its place. */
const STABLE_WAIT_MS = 30_000;

export interface OwnOperationsHost {
  readonly core: Core;
  readonly cluster: ClusterState;
  readonly bundling: Bundling;
  readonly outputs: Outputs;
  readonly checkpoints: Pick<Checkpoints, "lastCaptured" | "isWantedForWrites">;
  /** Whether the check of the state waits for a checkpoint. */
  checkWaits(): boolean;
  /** See `Engine.sync`. */
  syncState(done: () => void): void;
}

export class OwnOperations {
  readonly #host: OwnOperationsHost;
  #rulesToldAtMs = 0;
  #sync: "unasked" | "asked" | "done" = "unasked";
  #checkpointAskedAtMs = 0;
  /** The newest checkpoint made here, and until when it is waited for. */
  #captured = { cid: 0, untilMs: 0, isNextAsked: false };
  /** The last instance for which this member asked for something because its vote was left waiting. */
  #hurriedCid = 0;
  /** The view of which this member said last that it came, and when. */
  #witnessed = { viewId: 0, atMs: 0 };
  readonly proofs: Proofs;

  constructor(host: OwnOperationsHost) {
    this.#host = host;
    const { core, cluster, outputs } = host;
    this.proofs = new Proofs({
      core,
      cluster,
      trace: (event) => outputs.trace(event),
      order: (operation) => this.#order(operation),
    });
  }

  tick(): void {
    if (this.#host.core.isLearner) return;
    this.#tellRules();
    this.#hurryVote();
    this.#witness();
    this.#askLackingCheckpoint();
    this.#askLeaderChange();
    this.proofs.order();
  }

  /** Rules that are new to this cluster are in force once all members have said that they know them. */
  #tellRules(): void {
    const { core, cluster } = this.#host;
    if (!cluster.isNews(core.self) || core.monotonicMs - this.#rulesToldAtMs < TELL_INTERVAL_MS) return;
    // That also says that this member has come to the view, which a loss of power must not undo (view-readiness.ts).
    if (core.viewStart > 0 && !this.#hasViewOnDisk()) return;
    this.#rulesToldAtMs = core.monotonicMs;
    this.#order({ type: "knowRules", rules: cluster.knownRules });
  }

  #hasViewOnDisk(): boolean {
    if (this.#sync === "unasked") {
      this.#sync = "asked";
      this.#host.syncState(() => {
        this.#sync = "done";
      });
    }
    return this.#sync === "done";
  }

  /**
   * A vote vouches for its value's time for ever, and in an idle cluster a leader could keep it and have its write decided when it
   * likes, dated back. So this member asks for something that changes nothing, which sets everybody's timers going.
   */
  #hurryVote(): void {
    const { core } = this.#host;
    const { cid, writtenIn, proposalSeenAtMs } = core.instance;
    if (writtenIn === 0 || cid === this.#hurriedCid || core.outbox.sizeBytes > 0) return;
    if (core.monotonicMs - (proposalSeenAtMs || core.installed.installedAtMs) < core.options.requestTimeoutMs)
      return;
    this.#hurriedCid = cid;
    this.#order({ type: "noop" });
  }

  /** Says of a view that it came, while too few others have said so. */
  #witness(): void {
    const { core, cluster } = this.#host;
    const wanted = cluster.witnesses.wantedOf(core.membership.numberOf(core.self));
    if (wanted === undefined) return;
    const { viewId, digests } = wanted;
    const isAgain = viewId === this.#witnessed.viewId;
    if (isAgain && core.monotonicMs - this.#witnessed.atMs < TELL_INTERVAL_MS) return;
    this.#witnessed = { viewId, atMs: core.monotonicMs };
    this.#order({ type: "witness", viewId, ownSignature: core.pen.successor(...digests) });
  }

  #askLackingCheckpoint(): void {
    const { core, checkpoints } = this.#host;
    // A crash may take the first checkpoints of a view before they are stable, and new members have nothing to begin with.
    // The one that was kept may be lost, too.
    const hasHadOne = core.viewStart > 0 || core.checkpoint !== undefined;
    const lacksFirst = hasHadOne && core.offered === undefined && checkpoints.lastCaptured === 0;
    // A probation ends with a further instance, which an idle cluster would not have.
    const waitsForInstance = (core.promises.probation?.limit?.cid ?? 0) > core.lastDecided;
    if (!this.#lacksForCheck() && !lacksFirst && !waitsForInstance && !checkpoints.isWantedForWrites) return;
    // Questions do not pile up while nothing is decided.
    if (core.timers.lastDecidedAtMs < this.#checkpointAskedAtMs) return;
    if (core.monotonicMs - this.#checkpointAskedAtMs < ASK_CHECKPOINT_INTERVAL_MS) return;
    this.#checkpointAskedAtMs = core.monotonicMs;
    this.askCheckpoint();
  }

  #askLeaderChange(): void {
    const { core } = this.#host;
    const target = core.neededChange.due(core);
    if (target !== undefined) this.#order({ type: "moveLeader", regency: core.regency, target });
  }

  /**
   * For the check of the state: from when one would be granted until one is made. That may never become stable here, where this
   * member was catching up.
   */
  #lacksForCheck(): boolean {
    const { core, checkpoints, cluster } = this.#host;
    const cid = checkpoints.lastCaptured;
    if (cid !== this.#captured.cid)
      this.#captured = { cid, untilMs: core.monotonicMs + STABLE_WAIT_MS, isNextAsked: false };
    if (!this.#host.checkWaits() || core.monotonicMs < this.#captured.untilMs) return false;
    this.#captured.isNextAsked ||= core.timeMs - cluster.checkpointGrantedAtMs >= CHECKPOINT_ASKED_MS;
    return this.#captured.isNextAsked;
  }

  /** Has a checkpoint made soon, whatever its turn is. */
  askCheckpoint(): void {
    this.#order({ type: "askCheckpoint" });
  }

  /** See Replica. */
  get outlivedBy(): number | undefined {
    const { table, self, incarnation, nextSeq, isOutlived, isLearner } = this.#host.core;
    if (isLearner) return undefined;
    const decided = table.at(self);
    const isSame = isOutlived || (decided.incarnation === incarnation && decided.seq >= nextSeq);
    return decided.incarnation > incarnation || isSame ? decided.incarnation : undefined;
  }

  #order(operation: AnyOperation): void {
    if (this.#host.core.isLearner) return;
    this.#host.bundling.add(NOBODY, operation);
    this.#host.outputs.workLater();
  }

  /** What another state may have executed can not be answered here. */
  giveUpDecided(): void {
    const { table, self, incarnation, isLearner } = this.#host.core;
    if (isLearner) return;
    this.#host.bundling.giveUp((seq) => table.isPast(self, incarnation, seq));
  }
}
