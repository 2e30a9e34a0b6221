/**
 * Bugs to plant in the core, each of which the simulator has to find: the proof that its checkers bite. The product
 * knows nothing of them: they are changes to its sources, made while these are loaded (plant.ts).
 */
import type { AmbushKind } from "../simulator/ambush.ts";
import type { BehaviourName } from "../simulator/byzantine/catalogue.ts";

/** A change to a source file. */
export interface Patch {
  /** From the root of the repository. */
  readonly file: string;
  /** Stands there exactly once: the rule that the bug breaks. */
  readonly find: string;
  readonly replace: string;
}

export interface Mutant {
  readonly name: string;
  /** The rule that it breaks. */
  readonly rule: string;
  readonly patches: readonly Patch[];
  /**
   * What the seeds of this mutant have more of than others. All of it is drawn by ordinary seeds too, only
   * more rarely: a bug that shows in one seed of a thousand is found sooner where it hurts.
   */
  readonly focus: Focus;
}

export interface Focus {
  /** Behaviours of the Byzantine member; empty: none is Byzantine. */
  readonly behaviours: readonly BehaviourName[];
  readonly ambushes: readonly AmbushKind[];
  /** The size of the cluster, where 4 are too few. */
  readonly members?: number;
  /** More leases, tighter clocks. */
  readonly leases?: boolean;
  /** More crashes, of all members at once too. */
  readonly crashes?: boolean;
  /** One member is away until the others' logs are cut. */
  readonly transfer?: boolean;
  /** A disk that changes what it holds. */
  readonly rot?: boolean;
  /** Disks that are lost in turn. */
  readonly losses?: boolean;
  /** Members that change. */
  readonly views?: boolean;
  /** Rules on who may change what. */
  readonly rules?: boolean;
  /** Clients that send each request to all members. */
  readonly broadcasts?: boolean;
  /** Members that are paused, links that are slow, and more reads. */
  readonly slow?: boolean;
  /** Members that are cut off for longer than their clients' writes have time. */
  readonly cuts?: boolean;
}

const NONE: readonly BehaviourName[] = [];

export const MUTANTS: readonly Mutant[] = [
  {
    name: "quorumOneTooSmall",
    rule: "two quorums share a correct member",
    patches: [
      {
        file: "src/consensus/core.ts",
        find: "return this.membership.quorum;",
        replace: "return this.membership.quorum - 1;",
      },
    ],
    focus: { behaviours: ["equivocate"], ambushes: [] },
  },
  {
    name: "liveRegencyZero",
    rule: "a claim of the first regency is a claim (W1)",
    patches: [
      {
        file: "src/consensus/selection.ts",
        find: "if (claim === undefined) {",
        replace: "if (claim === undefined || claim.regency <= 1) {",
      },
    ],
    focus: { behaviours: NONE, ambushes: ["acceptsToOne"] },
  },
  {
    name: "acceptNotSynced",
    rule: "an ACCEPT is on disk before it leaves (W12)",
    patches: [
      {
        file: "src/consensus/agreement.ts",
        find: "sendOnceDurable(core, accepted, () => sendAccept(core, cid, accepted));",
        replace: `accepted.durable = instance.hasPromised = true;
sendAccept(core, cid, accepted);`,
      },
      {
        file: "src/consensus/votes.ts",
        find: "digest, body }, true)",
        replace: 'digest, body }, vote.type !== "accept")',
      },
    ],
    focus: { behaviours: NONE, ambushes: ["forget", "crashAfterDecision"] },
  },
  {
    name: "forgottenStopUntold",
    rule: "a member that has lost its disk tells the next such one that it may have asked for another leader",
    patches: [
      {
        file: "src/consensus/core.ts",
        find: "this.promises.forgottenStop = newestRegency + 1;",
        replace: "",
      },
    ],
    focus: { behaviours: NONE, ambushes: [], losses: true },
  },
  {
    name: "probationIgnoresRegency",
    rule: "a member that has lost its disk votes in no regency that it may have left",
    patches: [{ file: "src/consensus/core.ts", find: " || this.regency < limit.regency;", replace: ";" }],
    focus: { behaviours: NONE, ambushes: [], losses: true },
  },
  {
    name: "probationForGood",
    rule: "a probation gets the leader change that it needs",
    patches: [
      { file: "src/consensus/needed-change.ts", find: "core.accuse(PROBATION_WAITS);", replace: "{}" },
    ],
    focus: { behaviours: NONE, ambushes: [], losses: true },
  },
  {
    name: "ballotNotBurned",
    rule: "a restarted member does not vote in its last ballot again",
    patches: [
      {
        file: "src/consensus/pen.ts",
        find: "return regency === this.#burned.regency && cid <= this.#burned.upToCid;",
        replace: "return false;",
      },
    ],
    focus: { behaviours: ["secondProposal"], ambushes: ["forget"] },
  },
  {
    name: "claimNotChecked",
    rule: "a claim needs f+1 valid WRITE signatures",
    patches: [
      {
        file: "src/consensus/certificates.ts",
        find: "if (claim.regency < 1) return false;",
        replace: "return true;",
      },
    ],
    focus: { behaviours: ["ghostClaim"], ambushes: ["acceptsToOne", "narrow"], leases: true },
  },
  {
    name: "dedupNotReplicated",
    rule: "deduplication is part of the state (W8, W14)",
    patches: [
      { file: "src/consensus/recovery.ts", find: "core.table.read(new Reader(applied.table));", replace: "" },
      {
        file: "src/replica/state-sync.ts",
        find: "core.table.read(new Reader(position.table));",
        replace: "",
      },
    ],
    focus: { behaviours: ["replayBundles"], ambushes: [], crashes: true },
  },
  {
    name: "writeBeforePreviousDurable",
    rule: "WRITE waits until the instance before is on disk",
    patches: [
      {
        file: "src/consensus/core.ts",
        find: "if (this.promises.previousSequence > this.disk.durableSequence) return false;",
        replace: "",
      },
    ],
    focus: { behaviours: ["secondProposal"], ambushes: ["forget"] },
  },
  {
    name: "stopDataBeforeDurable",
    rule: "a regency is on disk before STOPDATA leaves",
    patches: [
      {
        file: "src/consensus/leader-change.ts",
        find: "core.disk.whenDurable(sequence, () => sendStopData(core));",
        replace: "sendStopData(core);",
      },
      {
        file: "src/consensus/leader-change.ts",
        find: "if (core.disk.durableSequence < Math.max(core.promises.regencySequence, own.sequence)) return;",
        replace: "",
      },
    ],
    focus: { behaviours: NONE, ambushes: ["forget", "narrow"] },
  },
  {
    name: "selectionUnbacked",
    rule: "a claim is bound only when a quorum of reports allows it",
    patches: [{ file: "src/consensus/selection.ts", find: "if (agreeing >= quorum && ", replace: "if (" }],
    focus: { behaviours: ["splitClaim"], ambushes: ["acceptsToOne"] },
  },
  {
    name: "selectionOneFewer",
    rule: "a quorum of reports, and not one fewer",
    patches: [
      {
        file: "src/consensus/selection.ts",
        find: "if (agreeing >= quorum && ",
        replace: "if (agreeing >= quorum - 1 && ",
      },
    ],
    focus: { behaviours: ["splitClaim"], ambushes: ["acceptsToOne"] },
  },
  {
    name: "certificateAnySigner",
    rule: "a certificate's signers are distinct (W3, W5)",
    patches: [
      {
        file: "src/consensus/certificates.ts",
        find: "if (seen.has(item.member)) return false;",
        replace: "",
      },
    ],
    focus: { behaviours: ["forgedCertificates"], ambushes: [] },
  },
  {
    name: "regencyNotBound",
    rule: "STOPDATA is bound to its regency (W2)",
    patches: [
      {
        file: "src/consensus/leader-change.ts",
        find: "const isStray = regency !== core.regency || !core.isLeader;",
        replace: "const isStray = regency > core.regency || !core.isLeader;",
      },
      {
        file: "src/consensus/leader-change.ts",
        find: "if (body.regency !== regency) return undefined;",
        replace: "",
      },
    ],
    focus: { behaviours: ["staleSync"], ambushes: ["acceptsToOne"] },
  },
  {
    name: "timestampNotChecked",
    rule: "a batch time is near the voter's clock",
    patches: [
      {
        file: "src/consensus/proposal-check.ts",
        find: "if (value === undefined || core.installed.sync?.bindings.has(value.cid)) return undefined;",
        replace: "return undefined;",
      },
    ],
    focus: { behaviours: ["wrongTimestamp"], ambushes: [], leases: true },
  },
  {
    name: "clockFollowsFew",
    rule: "a clock follows others no further than more than f of them say",
    patches: [
      {
        file: "src/consensus/progress.ts",
        find: 'medianAhead(othersAheadMs(core, "clockAheadMs"), f)',
        replace: 'medianAhead(othersAheadMs(core, "clockAheadMs"), 0)',
      },
    ],
    focus: { behaviours: ["falseClock"], ambushes: [], members: 7, slow: true },
  },
  {
    name: "proposeContentNotChecked",
    rule: "a proposal is checked before WRITE (W7)",
    patches: [
      {
        file: "src/consensus/proposal-check.ts",
        find: 'if (!equalBytes(value.previousDigest, core.lastDigest)) return "does not follow the decision before";',
        replace: "return undefined;",
      },
    ],
    focus: { behaviours: ["wrongContent", "proposeAgain"], ambushes: [] },
  },
  {
    name: "loggedNotSynced",
    rule: "a logged WRITE is on disk before it leaves",
    patches: [
      {
        file: "src/consensus/fast-path.ts",
        find: "sendOnceDurable(core, logged, () => sendLogged(core, cid, logged));",
        replace: `logged.durable = core.instance.hasPromised = true;
sendLogged(core, cid, logged);`,
      },
      {
        file: "src/consensus/votes.ts",
        find: "digest, body }, true)",
        replace: 'digest, body }, vote.type !== "write")',
      },
    ],
    focus: { behaviours: NONE, ambushes: ["forget", "writesToOne"] },
  },
  {
    name: "loggedForgotten",
    rule: "a logged WRITE is reported after a restart, too",
    patches: [
      {
        file: "src/consensus/recovery.ts",
        find: "restore(\n    content.writes,",
        replace: "restore(\n    new Map(),",
      },
    ],
    focus: { behaviours: NONE, ambushes: ["writesToOne"], crashes: true },
  },
  {
    name: "loggedWritesIgnored",
    rule: "what all may have decided by logged WRITEs is bound",
    patches: [
      {
        file: "src/consensus/selection.ts",
        find: 'if (selection.kind === "wait") return selection;',
        replace: "return selection;",
      },
    ],
    focus: { behaviours: NONE, ambushes: ["writesToOne"] },
  },
  {
    name: "fastOneTooFew",
    rule: "a fast instance is decided by all members, and not one fewer",
    patches: [
      {
        file: "src/consensus/fast-path.ts",
        find: "return ballot.logged.winner(core.membership.n);",
        replace: "return ballot.logged.winner(core.membership.n - 1);",
      },
    ],
    focus: { behaviours: ["hideHistory"], ambushes: ["writesToOne"] },
  },
  {
    name: "sizeNotChecked",
    rule: "a value has no more bytes than a log record and a message can hold",
    patches: [
      {
        file: "src/consensus/flaws.ts",
        find: "return sizeBytes > MAX_BODIES_SIZE_BYTES;",
        replace: "return false;",
      },
      {
        file: "src/consensus/proposal-check.ts",
        find: "if (sizeBytes > MAX_BODIES_SIZE_BYTES) return",
        replace: "if (false) return",
      },
      {
        file: "src/consensus/proposal-check.ts",
        find: "return loadBytes > MAX_BODIES_SIZE_BYTES ?",
        replace: "return false ?",
      },
      // Eight bundles of one origin fit a record.
      { file: "src/consensus/proposal-check.ts", find: "if (hasTooManyOfOne(value))", replace: "if (false)" },
      {
        file: "src/consensus/kept-values.ts",
        find: "if (!mayBeVotedFor) return false;",
        replace: "",
      },
    ],
    focus: { behaviours: ["oversizedValue"], ambushes: [] },
  },
  {
    name: "leaseExpiryByLocalClock",
    rule: "leases expire by agreed time",
    patches: [
      {
        file: "src/replica/execution.ts",
        find: "store.beginBatch(value.timestampMs);",
        replace: "store.beginBatch(core.machineMs);",
      },
    ],
    focus: { behaviours: NONE, ambushes: [], leases: true },
  },
  {
    name: "leaseEarly",
    rule: "a lease lasts for its time by agreed time",
    patches: [
      {
        file: "src/store/lease-terms.ts",
        find: "if (endsAtMs > this.#nowMs) return;",
        replace: "if (endsAtMs > this.#nowMs + 600) return;",
      },
    ],
    focus: { behaviours: NONE, ambushes: [], leases: true },
  },
  {
    name: "keepAliveWithoutTime",
    rule: "a live lease is not said to be gone",
    patches: [
      {
        file: "src/store/lease-terms.ts",
        find: "this.#renew(lease, false);\n    return lease;",
        replace: "this.#renew(lease, false);\n    return { ttlSeconds: 0 };",
      },
    ],
    focus: { behaviours: NONE, ambushes: [], leases: true },
  },
  {
    name: "renewalNotFresh",
    rule: "a renewal is answered without being ordered only within half a second of one that was",
    patches: [
      {
        file: "src/store/lease-terms.ts",
        find: "const isFresh = steadyMs - sentAtMs <= this.graceMs;",
        replace: "const isFresh = steadyMs - sentAtMs <= 4 * this.graceMs;",
      },
      {
        file: "src/store/lease-terms.ts",
        find: "this.#nowMs + ttlSeconds * 1000 > expiresAtMs + this.graceMs",
        replace: "this.#nowMs + ttlSeconds * 1000 > expiresAtMs + 4 * this.graceMs",
      },
    ],
    focus: { behaviours: NONE, ambushes: [], leases: true },
  },
  {
    name: "putDoneAndRefused",
    rule: "what was refused was not executed",
    patches: [
      {
        file: "src/store/store.ts",
        find: 'return { type: "put", put };',
        replace:
          'return request.lease === 0n ? { type: "put", put } : refusal(StoreErrorCode.leaseNotFound);',
      },
    ],
    focus: { behaviours: NONE, ambushes: [], leases: true },
  },
  {
    name: "compactedTooSoon",
    rule: "history is there until somebody compacts it",
    patches: [
      {
        file: "src/store/store.ts",
        find: "return readRange(this.#space, request);",
        replace: `if (request.revision > 0 && request.revision < this.revision - 9) throw new StoreError(StoreErrorCode.compacted);
return readRange(this.#space, request);`,
      },
    ],
    focus: { behaviours: NONE, ambushes: [] },
  },
  {
    name: "checkpointNotChecked",
    rule: "a checkpoint certificate is checked",
    patches: [
      {
        file: "src/replica/checkpoint-offers.ts",
        find: "const { checker } = core;",
        replace: "return true; const { checker } = core;",
      },
    ],
    focus: { behaviours: ["forgedCheckpoint"], ambushes: ["amongLiars"], transfer: true },
  },
  {
    name: "checkpointRootOneFewer",
    rule: "a root needs f+1 signers",
    patches: [
      {
        file: "src/consensus/certificates.ts",
        find: "(certificate).length > this.#membership.f;",
        replace: "(certificate).length >= this.#membership.f;",
      },
    ],
    focus: { behaviours: ["forgedCheckpoint"], ambushes: ["amongLiars"], transfer: true },
  },
  {
    name: "chunkNotChecked",
    rule: "a chunk of a transferred state has the hash of its leaf",
    patches: [{ file: "src/store/state-transfer.ts", find: "if (!isSound) {", replace: "if (false) {" }],
    focus: { behaviours: ["falseChunks"], ambushes: [], transfer: true },
  },
  {
    name: "decisionClaimOneFewer",
    rule: "a decision is believed on the word of f+1 members",
    patches: [
      {
        file: "src/consensus/endorsed.ts",
        find: "return core.instance.decided.winner(core.membership.f + 1);",
        replace: "return core.instance.decided.winner(core.membership.f);",
      },
    ],
    focus: { behaviours: ["falseDecisionClaim"], ambushes: ["narrow"] },
  },
  {
    name: "decisionOneSignerShort",
    rule: "a decision certificate has a quorum of signers",
    patches: [
      {
        file: "src/consensus/certificates.ts",
        find: "return this.#allOf(accepts, (accept) => this.statementOf(certificate, accept), needed);",
        replace:
          "return this.#allOf(accepts, (accept) => this.statementOf(certificate, accept), needed - 1);",
      },
    ],
    focus: { behaviours: ["shortCertificate"], ambushes: ["narrow"], transfer: true },
  },
  {
    name: "runNotChecked",
    rule: "the certificate of a run of decisions is checked",
    patches: [
      {
        file: "src/consensus/catch-up.ts",
        find: "if (!core.checker.decision(certificate)) return undefined;",
        replace: "",
      },
    ],
    focus: { behaviours: ["forgedCertificates"], ambushes: [] },
  },
  {
    name: "loggedOneFewer",
    rule: "logged WRITEs bind when all but f reports name them",
    patches: [
      {
        file: "src/consensus/selection.ts",
        find: "if (count >= reports.length - f) ",
        replace: "if (count >= reports.length - f - 1) ",
      },
    ],
    focus: { behaviours: ["ghostLogged"], ambushes: ["writesToOne", "narrow"] },
  },
  {
    name: "loggedAtBoundCounted",
    rule: "logged WRITEs count above the bound claim only",
    patches: [
      {
        file: "src/consensus/selection.ts",
        find: "if (logged === undefined || logged.regency <= above) continue;",
        replace: "if (logged === undefined) continue;",
      },
    ],
    focus: { behaviours: ["lateLogged"], ambushes: ["acceptsOfNextToOne"] },
  },
  {
    name: "fenceOneFewer",
    rule: "a fence waits for a quorum of answers",
    patches: [
      {
        file: "src/replica/reads.ts",
        find: "quorum: core.membership.quorum,",
        replace: "quorum: core.membership.quorum - 1,",
      },
    ],
    focus: { behaviours: ["falseFence"], ambushes: [], slow: true },
  },
  {
    name: "certifiedVoteMissed",
    rule: "a report that says nothing of a certified vote convicts nobody",
    patches: [
      {
        file: "src/consensus/evidence.ts",
        find: "if (vote.regency >= regency || vote.cid <= (decided?.cid ?? 0)) return false;",
        replace: "if (vote.regency >= regency) return false;",
      },
    ],
    focus: { behaviours: NONE, ambushes: [], crashes: true },
  },
  {
    name: "proofNotOrdered",
    rule: "whoever holds a proof has it ordered",
    patches: [
      {
        file: "src/replica/proofs.ts",
        find: 'this.#host.order({ type: "convict", evidence: proof.evidence });',
        replace: "",
      },
    ],
    focus: { behaviours: ["doubleVote"], ambushes: [] },
  },
  {
    name: "unsignedVoteShields",
    rule: "a vote that is not signed gives way to one that is",
    patches: [
      {
        file: "src/consensus/second-votes.ts",
        find: 'if (outcome === "second" || outcome === "none") votes.remove(vote.member);',
        replace: 'if (outcome === "second") return false;',
      },
    ],
    focus: { behaviours: ["shield"], ambushes: [] },
  },
  {
    name: "hiddenVoteMissed",
    rule: "a report is compared with the votes of its member",
    patches: [
      {
        file: "src/consensus/contradictions.ts",
        find: "return hides(report, vote);",
        replace: "return false;",
      },
    ],
    focus: { behaviours: ["hideHistory", "slowLeader"], ambushes: [] },
  },
  {
    name: "flawNotProof",
    rule: "one statement that is wrong in itself convicts",
    patches: [
      {
        file: "src/consensus/contradictions.ts",
        find: "core.application.caught(withExhibit(signed, exhibit));",
        replace: "",
      },
    ],
    focus: { behaviours: ["weakClaim", "wrongContent"], ambushes: [] },
  },
  {
    name: "misfitNotProof",
    rule: "a PROPOSE that does not fit its context convicts",
    patches: [
      {
        file: "src/consensus/refused-proposals.ts",
        find: "core.application.caught(inContext(signed, context));",
        replace: "",
      },
    ],
    focus: { behaviours: ["unfitValue"], ambushes: [] },
  },
  {
    name: "chainBelieved",
    rule: "the values that are held against a PROPOSE are those that it names",
    patches: [
      {
        file: "src/consensus/unfit-values.ts",
        find: "!equalBytes(valueDigest(hasher, part), named)",
        replace: "false",
      },
    ],
    focus: { behaviours: ["slander"], ambushes: [] },
  },
  {
    name: "predecessorBelieved",
    rule: "the decision that is held against a PROPOSE has a true certificate",
    patches: [
      {
        file: "src/consensus/unfit-values.ts",
        find: "!checker.decision(certificate)",
        replace: "false",
      },
    ],
    focus: { behaviours: ["slander"], ambushes: [] },
  },
  {
    name: "secondBundleUnseen",
    rule: "two bundles under one number convict",
    patches: [
      {
        file: "src/consensus/incoming.ts",
        find: "twoBundles(core, rival, bundle);",
        replace: "",
      },
    ],
    focus: { behaviours: ["forgeBundles"], ambushes: [] },
  },
  {
    name: "fenceAheadBlamed",
    rule: "an answer to a fence is judged by a later quorum, not by how far the reader is",
    patches: [
      {
        file: "src/replica/reads.ts",
        find: "Math.max(cid, core.viewStart + 1)",
        replace: "host.lastExecuted() + 1",
      },
    ],
    focus: { behaviours: ["silentVotes"], ambushes: [] },
  },
  {
    name: "exhibitBelieved",
    rule: "the value that is held against a vote is the one that was voted for",
    patches: [
      {
        file: "src/consensus/evidence.ts",
        find: "return equalBytes(valueDigest(hasher, exhibit), value);",
        replace: "return true;",
      },
    ],
    focus: { behaviours: ["slander"], ambushes: [] },
  },
  {
    name: "falsePartBelieved",
    rule: "the part of a report that is said to be false is checked",
    patches: [
      {
        file: "src/consensus/evidence.ts",
        find: "return isFalsePart(report, exhibit[0]!, checker);",
        replace: "return true;",
      },
    ],
    focus: { behaviours: ["slander"], ambushes: [] },
  },
  {
    name: "laterViewsHide",
    rule: "a report names its member's ACCEPTs, in later views as in the first",
    patches: [
      {
        file: "src/consensus/stop-data.ts",
        find: "claims: claims.slice(-MAX_CLAIMS),",
        replace: "claims: core.membership.viewId > 1 ? [] : claims.slice(-MAX_CLAIMS),",
      },
    ],
    focus: { behaviours: NONE, ambushes: [], views: true, crashes: true },
  },
  {
    name: "announcedAnything",
    rule: "an announcement of members that make no cluster is refused, and ends nobody (L107)",
    patches: [
      {
        file: "src/replica/announcements.ts",
        find: "if (error instanceof MembershipError) throw new DecodeError(error.message);",
        replace: "",
      },
    ],
    focus: { behaviours: ["falseAnnouncements"], ambushes: [], views: true },
  },
  {
    name: "expiredChangeDone",
    rule: "a change of members is refused once its time is over (L674)",
    patches: [
      {
        file: "src/replica/views.ts",
        find: 'if (change.expiresAtMs !== undefined && timeMs >= change.expiresAtMs) return "expired";',
        replace: "",
      },
    ],
    focus: { behaviours: NONE, ambushes: [], views: true },
  },
  {
    name: "unorderedViewBelieved",
    rule: "a view that may never have been ordered has as many liars as the one before (L111)",
    patches: [
      {
        file: "src/replica/announcements.ts",
        find: "count > announced.liarsMax",
        replace: "count > membership.f",
      },
    ],
    focus: { behaviours: ["unorderedViews"], ambushes: [], views: true, members: 7 },
  },
  {
    name: "reminderBelieved",
    rule: "only its own signature tells a member that it has forgotten something",
    patches: [
      { file: "src/consensus/reminder.ts", find: "if (!isOwn(core, message)) {", replace: "if (false) {" },
    ],
    focus: { behaviours: ["falseReminders"], ambushes: [] },
  },
  {
    name: "shutOutExecuted",
    rule: "what a convicted member still gets ordered changes nothing",
    patches: [
      {
        file: "src/replica/execution.ts",
        find: "if (!shutOut.has(bundle.origin)) this.#executeBundle",
        replace: "this.#executeBundle",
      },
    ],
    focus: { behaviours: ["doubleVote"], ambushes: [] },
  },
  {
    name: "shutOutIsTold",
    rule: "a convicted member is told the proof and nothing else",
    patches: [
      {
        file: "src/consensus/core.ts",
        find: "if (this.peers[to]?.isShutOut) return;\n    this.effects.push",
        replace: "this.effects.push",
      },
    ],
    focus: { behaviours: ["doubleVote"], ambushes: [] },
  },
  {
    name: "decidedBundlesKept",
    rule: "a bundle leaves the pool when it is decided",
    patches: [
      { file: "src/consensus/decision.ts", find: "core.pool.prune(entry.value.bundles);", replace: "" },
    ],
    focus: { behaviours: NONE, ambushes: [] },
  },
  {
    name: "decisionsKept",
    rule: "decisions behind the checkpoints that are kept are forgotten",
    patches: [{ file: "src/replica/checkpoints.ts", find: "core.history.dropUpTo(keepFrom);", replace: "" }],
    focus: { behaviours: NONE, ambushes: [] },
  },
  {
    name: "recordsNotCompared",
    rule: "what lies on the disk has the hash that a quorum signed",
    patches: [
      {
        file: "src/store/state-check.ts",
        find: "return equalBytes(found.hash, leaf.hash) ? undefined : differs(leaf.number);",
        replace: "return found.number === leaf.number ? undefined : differs(leaf.number);",
      },
    ],
    focus: { behaviours: NONE, ambushes: [], crashes: true, rot: true },
  },
  {
    name: "voteBehindTheEnd",
    rule: "nobody votes behind a value that may end the view",
    patches: [
      {
        file: "src/consensus/decision.ts",
        find: "core.isEnding = core.application.mayEndView(entry.bundles);",
        replace: "",
      },
    ],
    focus: { behaviours: NONE, ambushes: [], views: true },
  },
  {
    name: "rulesLostAtStart",
    rule: "whoever takes a state over takes its rules over",
    patches: [{ file: "src/store/store.ts", find: "this.permits.load();", replace: "" }],
    focus: { behaviours: NONE, ambushes: [], crashes: true, rules: true },
  },
  {
    name: "authorFromOperation",
    rule: "the author is who signed the bundle, whomever an operation names",
    patches: [
      {
        file: "src/store/store.ts",
        find: "permits.beginOperation();",
        replace: `permits.beginOperation();
          for (const [id, { name }] of permits.parties.masters) {
            if (operation.type === "put" && operation.put.key.endsWith("/" + name)) this.setAuthor(id);
          }`,
      },
    ],
    focus: { behaviours: NONE, ambushes: [], rules: true },
  },
  {
    name: "nestedUnchecked",
    rule: "rules hold in nested transactions, too",
    patches: [
      {
        file: "src/store/txn.ts",
        find: "else error = checkChosen(space, chosen.nested[nestedIndex++]!, deleted, reads);",
        replace: "",
      },
    ],
    focus: { behaviours: NONE, ambushes: [], rules: true },
  },
  {
    name: "holdByLocalClock",
    rule: "a hold ends by agreed time",
    patches: [
      {
        file: "src/replica/execution.ts",
        find: "store.beginBatch(value.timestampMs);",
        replace: "store.beginBatch(value.timestampMs); store.permits.machineMs = core.machineMs;",
      },
      { file: "src/store/permits.ts", find: "return origin.timeMs >=", replace: "return this.machineMs >=" },
    ],
    focus: { behaviours: NONE, ambushes: [], rules: true },
  },
  {
    name: "rulesLostInTransfer",
    rule: "who gets a state from others gets its rules",
    patches: [
      {
        file: "src/store/store.ts",
        find: "reload: () => this.#load(),",
        replace: "reload: () => { this.permits.isTransferred = true; return this.#load(); },",
      },
      {
        file: "src/store/permits.ts",
        find: "this.#space.live(RULES_KEY);",
        replace: "this.isTransferred ? undefined : this.#space.live(RULES_KEY);",
      },
    ],
    focus: { behaviours: NONE, ambushes: [], transfer: true, rules: true },
  },
  {
    name: "leaseOwnerNotUnderRoot",
    rule: "a lease's owner is part of the state that a quorum signs",
    patches: [
      {
        file: "src/store/lease-book.ts",
        find: "scratch.i64(id).u32(owner)",
        replace: "scratch.i64(id).u32(0)",
      },
    ],
    focus: { behaviours: NONE, ambushes: [], leases: true, transfer: true, rules: true },
  },
  {
    name: "votesForOthers",
    rule: "a party votes for itself alone",
    patches: [
      {
        file: "src/store/permits.ts",
        find: "document === undefined || party !== this.#party",
        replace: "document === undefined",
      },
    ],
    focus: { behaviours: NONE, ambushes: [], rules: true },
  },
  {
    name: "holdByNobody",
    rule: "who wrote a key last holds it for the time that the rule gives",
    patches: [
      {
        file: "src/store/permits.ts",
        find: "Math.max(timeMs, this.resumedAtMs) + durationMs",
        replace: "timeMs + durationMs / 2",
      },
    ],
    focus: { behaviours: NONE, ambushes: [], rules: true },
  },
  {
    name: "ownerIsLastAuthor",
    rule: "a claimed key is of whoever created it",
    patches: [
      {
        file: "src/store/keyspace.ts",
        find: "        before.owner,\n",
        replace: "        this.origin.author,\n",
      },
      {
        file: "src/store/permits.ts",
        find: "return this.#isOwn(entry.owner);",
        replace: "return true;",
      },
    ],
    focus: { behaviours: NONE, ambushes: [], rules: true },
  },
  {
    name: "objectsOfAnyName",
    rule: "an object has the name that its key ends in",
    patches: [
      {
        file: "src/store/kubernetes-object.ts",
        find: "is(soleField(metadata, 1), name) && ",
        replace: "",
      },
    ],
    focus: { behaviours: NONE, ambushes: [], rules: true },
  },
  {
    name: "labelsOfAll",
    rule: "an object has only labels that its party may give",
    patches: [
      {
        file: "src/store/label-rules.ts",
        find: "rule?.parties?.has(party) === false",
        replace: "rule?.parties?.size === 0",
      },
    ],
    focus: { behaviours: NONE, ambushes: [], rules: true },
  },
  {
    name: "leasesOfAll",
    rule: "under rules a lease serves its owner alone",
    patches: [
      {
        file: "src/store/permits.ts",
        find: "return this.#rules === undefined || this.#isOwn(owner);",
        replace: "return true;",
      },
    ],
    focus: { behaviours: NONE, ambushes: [], leases: true, rules: true },
  },
  {
    name: "listsForOnlyAlone",
    rule: "claim and hold are for the parties that their rule names",
    patches: [
      {
        file: "src/store/permits.ts",
        find: "if (!isFor(rule, this.#party)) return false;",
        replace: 'if (rule.permission.type === "any" && !isFor(rule, this.#party)) return false;',
      },
    ],
    focus: { behaviours: NONE, ambushes: [], rules: true },
  },
  {
    name: "copiesAllDone",
    rule: "a request that is sent to all is done once",
    patches: [
      {
        file: "src/replica/broadcasts.ts",
        find: `for (const asker of this.#takeWaiting(identity)) this.#answerAgain(asker, this.#answers.get(done));
      return;`,
        replace: "",
      },
    ],
    focus: { behaviours: NONE, ambushes: [], broadcasts: true },
  },
  {
    name: "lateCopiesDone",
    rule: "no copy of a request is taken once that it was done may be forgotten",
    patches: [
      {
        file: "src/replica/broadcasts.ts",
        find: 'return "otherTime";',
        replace: "return undefined;",
      },
    ],
    focus: { behaviours: NONE, ambushes: [], broadcasts: true },
  },
  {
    name: "namedAlone",
    rule: "a request to all is known by all that it says, and not by its name",
    patches: [
      {
        file: "src/replica/broadcast-request.ts",
        find: "return bytes.subarray(IDENTITY_AT);",
        replace: "return bytes.subarray(IDENTITY_AT, IDENTITY_AT + CLIENT_ID_SIZE_BYTES + 16);",
      },
    ],
    // Lies that are hard to prove: once it is convicted, nothing that a liar hands in is done.
    focus: { behaviours: ["wrongAnswers"], ambushes: [], broadcasts: true },
  },
  {
    name: "liarsAloneBelieved",
    rule: "who asks all believes what more than f say alike",
    patches: [
      {
        file: "src/client/answer-count.ts",
        find: "return alike > this.#faults;",
        replace: "return alike >= this.#faults;",
      },
    ],
    focus: { behaviours: ["forgeBundles"], ambushes: [], broadcasts: true },
  },
  {
    name: "deadlineIgnored",
    rule: "a bundle that is decided after its deadline is passed over",
    patches: [
      { file: "src/replica/deadline.ts", find: "isLate: timeMs > deadlineMs", replace: "isLate: false" },
    ],
    focus: { behaviours: NONE, ambushes: [], cuts: true },
  },
  {
    name: "deadlineLeftOut",
    rule: "a bundle of clients' writes has a deadline",
    patches: [{ file: "src/replica/bundling.ts", find: "lastMs > 0 && hasRoom", replace: "false" }],
    focus: { behaviours: NONE, ambushes: [], cuts: true },
  },
];

/** Where the seeds of a mutant look; undefined for no mutant. */
export function focusOf(mutant: string): Focus | undefined {
  return MUTANTS.find(({ name }) => name === mutant)?.focus;
}
