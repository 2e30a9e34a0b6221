/**
 * The first holes of the protocol (docs/holes.md), and the worst later ones, put back: each with a patch that undoes its mend, and the test that must fail
 * then. A mend of several parts has an entry for each. `npm run known-attacks` runs them behind the published attacks.
 */
import type { Patch } from "./catalogue.ts";
import type { KnownAttack } from "./known-attacks.ts";

/** Its name begins with the number of the hole, or the kind of the rule. */
export type OldHole = Omit<KnownAttack, "attack" | "rule">;

export function patch(file: string, find: string, replace: string): Patch {
  return { file: `src/${file}`, find, replace };
}

export function hole(name: string, file: string, test: string, ...without: Patch[]): OldHole {
  return { name, file: `src/${file}`, test, without };
}

export const OLD_HOLES: readonly OldHole[] = [
  // In the first test of that file the member that is left out votes all the same (A16), and no certificate is needed.
  hole(
    "A1, a certificate in a report decides nothing",
    "consensus/hidden-decision.test.ts",
    "and where those who accepted it have lost the newest state",
    patch("consensus/decision.ts", "if (certificate?.cid === instance.cid) {", "if (false) {"),
  ),
  hole(
    "A2, a value is bound that nobody has",
    "consensus/lost-value.test.ts",
    "a value that nobody has any more is not bound",
    patch(
      "consensus/leader-change.ts",
      "bound.filter((value) => !canBeHad(value) && !isTrusted(value))",
      "[]",
    ),
  ),
  hole(
    "A2b, a deceived leader stays",
    "consensus/unsigned-bundles.test.ts",
    "an origin that sends each another bundle",
    patch("consensus/incoming.ts", "core.accuse(HANDING_OVER.deceived);", ""),
  ),
  hole(
    "A3, one member that is ahead is not asked",
    "consensus/hidden-decision.test.ts",
    "what one correct member alone knows to be decided",
    patch("consensus/catch-up.ts", "!(isBehind || mayBeBehind)", "!isBehind"),
  ),
  hole(
    "A4, the leader owes what it was never given",
    "consensus/leader-watch.test.ts",
    "an origin that hides its bundles from the leader",
    patch(
      "consensus/leader-watch.ts",
      "if (core.isLeader) return pooled.arrivedAtMs;",
      "return pooled.arrivedAtMs;",
    ),
  ),
  hole(
    "A4, only the first bundle of a run is handed over",
    "consensus/leader-holds.test.ts",
    "bundles in a row that are hidden from the leader",
    patch(
      "consensus/leader-holds.ts",
      "let sizeBytes = 0;\n  for (const pooled of owed(core, origin)) {",
      "let sizeBytes = 0;\n  for (const pooled of [...owed(core, origin)].slice(0, 1)) {",
    ),
  ),
  hole(
    "A4, requests may be held back until their timeout",
    "consensus/leader-watch.test.ts",
    "a leader that holds requests back is replaced",
    patch("consensus/leader-watch.ts", "heldBackMs <= (watch.wasTooSlow ? 0 : limitMs)", "true"),
  ),
  hole(
    "A5, only a quorum makes a checkpoint stable",
    "replica/checkpoints.test.ts",
    "logs stay bounded while one member is away",
    patch("replica/checkpoints.ts", "own.length >= OVERDUE || ", ""),
  ),
  hole(
    "A5, writes are taken whatever piles up",
    "replica/full-history.test.ts",
    "takes no writes, until a checkpoint is stable",
    patch("replica/bundling.ts", "this.#host.historySizeBytes() > HISTORY_SIZE_BYTES_MAX", "false"),
  ),
  hole(
    "A6, any incarnation is taken",
    "consensus/origin-table.test.ts",
    "an incarnation far ahead of agreed time",
    patch("consensus/origin-table.ts", "incarnation > timestampMs + INCARNATION_AHEAD_MAX_MS", "false"),
  ),
  hole(
    "A7, the pen signs a second WRITE",
    "consensus/pen.test.ts",
    "one value for each ballot",
    patch(
      "consensus/pen.ts",
      "if (!this.#writes.allows(regency, cid, digest))",
      "if (!this.#writes.allows(regency, cid, digest) && false)",
    ),
  ),
  hole(
    "A7, the pen signs a second ACCEPT",
    "consensus/pen.test.ts",
    "one value for each ballot",
    patch(
      "consensus/pen.ts",
      "if (!this.#accepts.allows(regency, cid, digest))",
      "if (!this.#accepts.allows(regency, cid, digest) && false)",
    ),
  ),
  hole(
    "A8, agreed time may be 5 s off",
    "consensus/weaknesses-content.test.ts",
    "W7: the leader's time is the members' time",
    patch("consensus/options.ts", "clockBoundMs: 2000,", "clockBoundMs: 5000,"),
  ),
  hole(
    "A8, the bound of the genesis does not count",
    "cli/init.test.ts",
    "the genesis says how far agreed time",
    patch("node/genesis.ts", "clockBoundMs === undefined ? {} : { clockBoundMs }", "{}"),
  ),
  hole(
    "A9, own bundles are not compared with those decided",
    "replica/lost-state.test.ts",
    "a member that starts from an older disk",
    patch("consensus/decision.ts", "if (!core.outbox.holds(seq, digest)) core.isOutlived = true;", ""),
  ),
  hole(
    "A10, STOPs never get old",
    "consensus/asking-for-leaders.test.ts",
    "a disturbance that is over does not help",
    patch("consensus/stops.ts", "now - heardAtMs <= STOP_FRESH_RESENDS * options.resendIntervalMs", "true"),
  ),
  hole(
    "A10, a STOP is repeated for ever",
    "consensus/asking-for-leaders.test.ts",
    "a disturbance that is over does not help",
    patch("consensus/stops.ts", "return stopWantedAtMs >= lastDecidedAtMs ||", "return true ||"),
  ),
  // The mend was another format of the state. This takes the room that leases took in the old one.
  hole(
    "A11, the manifest grows with each lease",
    "store/store.test.ts",
    "what a checkpoint's manifest holds",
    patch(
      "store/store.ts",
      "encodeMisc(this.#misc(extra)), isNeeded",
      "encodeMisc(this.#misc(new Uint8Array(extra.length + 24 * this.#leases.count))), isNeeded",
    ),
  ),
  hole(
    "A12, the newest checkpoint is taken, whoever offers it",
    "replica/state-sync.test.ts",
    "a checkpoint that more than f members offer takes",
    patch("replica/transfer.ts", "lively[newer] ?? all.at(-1)", "all[0]"),
  ),
  hole(
    "A12, any part keeps a transfer going",
    "replica/state-sync.test.ts",
    "a liar that hands its state out in a trickle",
    patch("replica/transfer.ts", "Math.min(monotonicMs, this.#progressAtMs + boughtMs)", "monotonicMs"),
  ),
  hole(
    "A13, nobody remembers whose bodies are missing",
    "consensus/late-bodies.test.ts",
    "an origin that gives its bundles to the leader alone",
    patch("consensus/late-bodies.ts", "requests[member]!.at(nowMs) > REQUESTS_MAX", "false"),
    patch("consensus/missing-parts.ts", "core.lateBodies.patience.isUsedUp(origin)", "false"),
  ),
  hole(
    "A14, what was found equal is compared again",
    "store/state-transfer.test.ts",
    "a transfer to a newer state takes over",
    patch(
      "store/gathered-state.ts",
      "if (known !== undefined) return known;",
      "if (known?.staged.length) return known;",
    ),
  ),
  hole(
    "A14, what was fetched is compared again",
    "store/state-transfer.test.ts",
    "a transfer to a newer state takes over",
    patch(
      "store/gathered-state.ts",
      "if (known !== undefined) return known;",
      "if (known?.staged.length === 0) return known;",
    ),
  ),
  hole(
    "A14, each checkpoint begins the transfer anew",
    "replica/state-sync-compared.test.ts",
    "what was compared for one checkpoint",
    patch("replica/transfer.ts", "certificate.root, this.#gathered, from)", "certificate.root)"),
  ),
  hole(
    "A14, comparing goes on at ticks only",
    "replica/state-sync-compared.test.ts",
    "a long comparison goes on in each turn",
    patch("replica/transfer.ts", "this.#noteProgress(source, STALL_MS);", "this.#host.workAhead();"),
  ),
  hole(
    "A14, comparing asks for no turn of work",
    "replica/state-sync-compared.test.ts",
    "a long comparison goes on in each turn",
    patch("replica/transfer.ts", "this.#host.workAhead();", ""),
  ),
  hole(
    "A15, a member that may not vote tells nobody",
    "consensus/asking-for-leaders.test.ts",
    "a restarted member whose vote is missing",
    patch("consensus/stops.ts", "core.accuse(OWN_VOTE_MISSING);", ""),
  ),
  hole(
    "A15, nobody joins a member that may not vote",
    "consensus/asking-for-leaders.test.ts",
    "a restarted member whose vote is missing",
    patch("consensus/stops.ts", 'join(core, "a restarted member may not vote");', ""),
  ),
  hole(
    "A16, no vote without the leader's PROPOSE",
    "consensus/left-out.test.ts",
    "a member that the leader leaves out votes",
    patch("consensus/agreement.ts", "followVoters(core);", ""),
  ),
  hole(
    "L591, a DECIDED is dropped where its member's ACCEPT is kept",
    "consensus/unproven-tail.test.ts",
    "with no other fault",
    patch("consensus/decision-history.ts", " && (before.late || !accept.late)", ""),
  ),
  hole(
    "L592, the certificate of a lost state is not shown",
    "replica/power-loss.test.ts",
    "shows its certificate",
    patch("consensus/catch-up.ts", "certificate.cid >= first && !core.isLearner", "false"),
  ),
  hole(
    "L593, the state does not wait for the log",
    "node/durable-log.test.ts",
    "before the log has the records",
    patch("storage/lmdb-engine.ts", ", this.beforeWrite?.()]", "]"),
  ),
  hole(
    "L595, a link that is down excuses a leader that is heard",
    "consensus/half-link.test.ts",
    "has closed one lane to each",
    patch("consensus/leader-watch.ts", " && !isHeard", ""),
  ),
  hole(
    "L612, no turn is asked for when there is room on the way again",
    "replica/work-on-demand.test.ts",
    "waited for room on the way",
    patch("replica/bundling.ts", "this.#waiting.count > 0) this.#host.workAhead();", "false);"),
  ),
  hole(
    "L617, a write that fails costs the state",
    "node/member-state.test.ts",
    "makes it suspect",
    patch("node/member-state.ts", "return error instanceof KeyOrderError;", "return true;"),
  ),
  hole(
    "L929, a start forgets the certificates of older checkpoints",
    "replica/restarted-certificates.test.ts",
    "far behind their newest checkpoint",
    patch("consensus/recovery.ts", "content.certificates.get(cid)", "undefined"),
  ),
  hole(
    "L929, who cannot prove old decisions offers nothing",
    "replica/restarted-certificates.test.ts",
    "offer their checkpoint",
    patch("consensus/giving-decisions.ts", "core.lastDecided - last >= MAX_CLAIMS", "false"),
  ),
  hole(
    "L931, the view before has no certificates of checkpoints",
    "replica/past-certificates.test.ts",
    "hands out the view before",
    patch("replica/past-decisions.ts", "this.#stable.get(cid) ?? ", ""),
  ),
  hole(
    "L932, a proof is dropped that a far one covers",
    "replica/shown-certificate.test.ts",
    "stays in the view",
    patch("consensus/catch-up.ts", ": kept.certificate === undefined", ": cid > core.history.covered"),
  ),
  hole(
    "L932, a proof for the view before is dropped",
    "replica/shown-certificate.test.ts",
    "leaves the view and restarts",
    patch("replica/succession.ts", "!isProof && !ANSWERED", "!ANSWERED"),
  ),
  hole(
    "L934, records of the next view count for the one that has ended",
    "replica/succession-last-report.test.ts",
    "is not convicted",
    patch("replica/succession.ts", "Math.min(input.sequence, this.#past.lastSequence)", "input.sequence"),
  ),
  hole(
    "L937, the checkpoint goes back behind the cut of the log",
    "replica/mended-report.test.ts",
    "is not convicted",
    patch("replica/state-sync.ts", "certificate.cid >= core.history.first - 1", "true"),
  ),
  hole(
    "L940, a start takes the names of segments for durable",
    "storage/log-kill-power.test.ts",
    "does not take durable records",
    patch("storage/log.ts", "  confirmSeen(directory, recovered);\n", ""),
  ),
  hole(
    "L942, all damage counts as mended by a new state",
    "replica/staged-damaged.test.ts",
    "is not left out of the state",
    patch(
      "store/store.ts",
      "this.#replacedCount = mendedCount;",
      "this.#replacedCount = this.#damagedCount;",
    ),
  ),
  hole(
    "L942, a restart forgets the damage of a new state",
    "replica/staged-damaged.test.ts",
    "a chunk that is damaged on its shelf",
    patch("replica/divergence.ts", "if (store.isDamaged) store.setMeta(", "if (false) store.setMeta("),
  ),
  hole(
    "L956, a STOP that may be forgotten is not told",
    "replica/probation-in-turn.test.ts",
    "nor does it lead to two decisions",
    patch("consensus/core.ts", "this.promises.forgottenStop = newestRegency + 1;", ""),
  ),
  hole(
    "L957, the regency of a probation is not burned",
    "replica/probation-in-turn.test.ts",
    "makes no second SYNC",
    patch("consensus/core.ts", "this.pen.burn(newestRegency, 0);", "{}"),
  ),
  hole(
    "L958, fences are answered on probation",
    "replica/probation-in-turn.test.ts",
    "makes no read stale",
    patch("replica/reads.ts", "if (core.promises.probation !== undefined) return;", ""),
  ),
  hole(
    "L959, of four a STOP that may be forgotten is not told",
    "replica/probation-stops.test.ts",
    "nor does a liar that begins after both",
    patch("consensus/core.ts", "this.promises.forgottenStop = newestRegency + 1;", ""),
  ),
  hole(
    "L961, nor is it where a forgotten ACCEPT ends the probation",
    "replica/probation-late.test.ts",
    "nor does a liar that begins after both",
    patch("consensus/core.ts", "this.promises.forgottenStop = newestRegency + 1;", ""),
  ),
  hole(
    "L962, a fence is answered before the forgotten STOP is told",
    "replica/probation-late.test.ts",
    "an answer just behind the end of a probation",
    patch("replica/reads.ts", "core.promises.probation !== undefined", "core.mayHaveForgotten"),
  ),
  hole(
    "L963, a probation waits for a leader change that nobody asks for",
    "replica/probation-waits.test.ts",
    "behind two old disturbances",
    patch("consensus/needed-change.ts", "core.accuse(PROBATION_WAITS);", "{}"),
  ),
  hole(
    "L963, a liar that says it waits needs only one old STOP",
    "replica/probation-waits.test.ts",
    "a liar that says it waits",
    patch("consensus/needed-change.ts", "quorum - 2 * f + 2", "1"),
  ),
  hole(
    "L969, a reminder begins a probation that is over again",
    "replica/probation-again.test.ts",
    "nor can a liar that begins later",
    patch("consensus/reminder.ts", ", core.promises.loggedCertificate);", ");"),
  ),
  hole(
    "L970, the own answer from a probation counts behind it",
    "replica/probation-own-answer.test.ts",
    "its own answer from a probation",
    patch("replica/fences.ts", "if (isOwnLow)", "if (false)"),
  ),
];
