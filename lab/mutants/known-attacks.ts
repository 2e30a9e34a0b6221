/**
 * Attacks on protocols like this one that others have published, or that were found in their code: our rule against each, and a
 * test that fails when the rule is left out. docs/protocol.md has the table (known-attacks.test.ts), `npm run known-attacks` leaves
 * each rule out in turn and looks whether its test notices.
 */
import { MUTANTS, type Patch } from "./catalogue.ts";

export interface KnownAttack {
  /** As the code cites it; without one it came from the named publication. */
  readonly name: string;
  readonly attack: string;
  readonly rule: string;
  readonly file: string;
  /** Beginning of the test's name. */
  readonly test: string;
  /** What leaves the rule out: a mutant of the catalogue, or changes of its own. */
  readonly without: string | readonly Patch[];
}

const CONSENSUS = "src/consensus";

function patch(file: string, find: string, replace: string): readonly Patch[] {
  return [{ file, find, replace }];
}

/** The changes that leave the rule out. */
export function patchesAgainst({ without }: Pick<KnownAttack, "without">): readonly Patch[] {
  if (typeof without !== "string") return without;
  return MUTANTS.find(({ name }) => name === without)!.patches;
}

export const KNOWN_ATTACKS: readonly KnownAttack[] = [
  {
    name: "W1",
    attack:
      "What was accepted under the first leader counts as nothing accepted: the next one replaces a decided value, and nobody has to lie",
    rule: "regencies count from 1, and 0 alone means none",
    file: `${CONSENSUS}/weaknesses-leader-change.test.ts`,
    test: "W1: a value decided in the first regency outlives",
    without: "liveRegencyZero",
  },
  {
    name: "W2",
    attack: "Reports that were signed for one leader change are shown in a later one",
    rule: "a report is signed for its regency",
    file: `${CONSENSUS}/weaknesses-leader-change.test.ts`,
    test: "W2: reports signed for another regency",
    without: "regencyNotBound",
  },
  {
    name: "W3",
    attack: "A certificate of one instance passes for one of another, and one member signs it several times",
    rule: "what is signed names all that it is about, and each signer counts once",
    file: `${CONSENSUS}/weaknesses-votes.test.ts`,
    test: "W3: a certificate of another instance, kind or ballot",
    without: "certificateAnySigner",
  },
  {
    name: "W4",
    attack: "One report with a false certificate sends each new leader after a decision that never was",
    rule: "a report with anything false in it is thrown away as a whole",
    file: `${CONSENSUS}/weaknesses-leader-change.test.ts`,
    test: "W4: a decision with a false certificate",
    without: patch(`${CONSENSUS}/flaws.ts`, "decided !== undefined && !checker.decision(decided)", "false"),
  },
  {
    name: "W5",
    attack: "Where n is not 3f+1, fewer votes than decide make a certificate",
    rule: "one quorum for all, which follows from n",
    file: `${CONSENSUS}/weaknesses-votes.test.ts`,
    test: "W5: with six members four votes decide",
    without: "quorumOneTooSmall",
  },
  {
    name: "W6",
    attack: "A leader proposes requests that nobody has signed",
    rule: "bodies that others hand on are signed by their origin",
    file: `${CONSENSUS}/weaknesses-content.test.ts`,
    test: "W6: a bundle that its origin did not sign",
    without: patch(
      `${CONSENSUS}/core.ts`,
      "return this.checker.signedBy(bundle.origin, statement, bundle.signature);",
      "return statement.length > 0;",
    ),
  },
  {
    name: "W7",
    attack: "A leader puts other content under the name of a request that waits",
    rule: "a value names digests, and all of it is checked before a vote",
    file: `${CONSENSUS}/weaknesses-content.test.ts`,
    test: "W7: a proposal that no correct leader makes",
    without: "proposeContentNotChecked",
  },
  {
    name: "W8",
    attack: "Requests of an earlier session are executed again",
    rule: "an origin's incarnations only grow, and its numbers have no gap",
    file: `${CONSENSUS}/weaknesses-content.test.ts`,
    test: "W8: what an origin sent before it restarted",
    without: [
      ...patch(
        `${CONSENSUS}/origin-table.ts`,
        "if (incarnation !== position.incarnation) return incarnation < position.incarnation;",
        "if (incarnation !== position.incarnation) return false;",
      ),
      ...patch(
        `${CONSENSUS}/origin-table.ts`,
        "incarnation < position.incarnation || seq !== 1",
        "seq !== 1",
      ),
    ],
  },
  {
    name: "W9",
    attack: "One message ends a process, or has everybody keep more than fits",
    rule: "all that comes from others is bounded before it is taken, and values before they are voted for",
    file: `${CONSENSUS}/weaknesses-size.test.ts`,
    test: "W9: a value of more bytes than may be decided",
    without: "sizeNotChecked",
  },
  {
    name: "W10",
    attack: "A member votes twice: the second vote replaces the first, and nobody keeps either",
    rule: "the first counts, and both together convict",
    file: `${CONSENSUS}/weaknesses-votes.test.ts`,
    test: "W10: of two WRITEs of a member",
    without: patch(
      `${CONSENSUS}/second-votes.ts`,
      'if (core.contradiction(what, one, other)) return "first";',
      'if (member >= 0) return "second";',
    ),
  },
  {
    name: "W11",
    attack:
      "A decision rests on votes whose signatures nobody has looked at, and others refuse its certificate",
    rule: "signatures are checked before a certificate is kept; what is short is asked for",
    file: `${CONSENSUS}/weaknesses-votes.test.ts`,
    test: "W11: an ACCEPT with a bad signature",
    without: patch(
      `${CONSENSUS}/certificates.ts`,
      "return this.signedBy(accept.member, this.statementOf(ballot, accept), accept.signature);",
      "return accept.member >= 0 && ballot.cid > 0;",
    ),
  },
  {
    name: "W12",
    attack: "A member that was restarted has forgotten its vote and gives another one",
    rule: "what is promised is on disk first; the one ballot that may be forgotten is burned",
    file: `${CONSENSUS}/weaknesses-recovery.test.ts`,
    test: "W12: a WRITE that a crash made forgotten",
    without: "ballotNotBurned",
  },
  {
    name: "W13",
    attack: "Two liars give a member that was away a false state, or one alone the requests after it",
    rule: "each part has the hash that a certified root gives it, each run of decisions a certificate",
    file: `${CONSENSUS}/weaknesses-recovery.test.ts`,
    test: "W13: a peer that lies in a state transfer",
    without: "chunkNotChecked",
  },
  {
    name: "W14",
    attack: "After a restart or a state transfer requests are executed again",
    rule: "what was executed of each origin is part of the state",
    file: `${CONSENSUS}/weaknesses-content.test.ts`,
    test: "W14: what was executed before a restart",
    without: "dedupNotReplicated",
  },
  {
    name: "W15",
    attack: "Whoever has any certificate says which member it is",
    rule: "a link's key tells who is there, and the members' keys are known",
    file: "src/transport/links.test.ts",
    test: "take nobody without a pinned key",
    without: patch(
      "src/transport/acceptor.ts",
      "const member = fingerprint === undefined ? undefined : memberOf(fingerprint);",
      "const member = fingerprint === undefined ? undefined : (memberOf(fingerprint) ?? 1);",
    ),
  },
  {
    name: "W16",
    attack: "A few bytes that announce a huge message take the memory for it",
    rule: "lengths are bounded before anything is kept",
    file: "src/transport/frame.test.ts",
    test: "are refused by their announced length",
    without: patch("src/transport/frame.ts", "if (length > this.#maxFrameBytes) return false;", ""),
  },
  {
    name: "W17",
    attack: "A leader proposes each request just before the timeout, and stays (Prime, 2008; Aardvark, 2009)",
    rule: "what it holds back adds up, and may not be more than a few requests' worth",
    file: `${CONSENSUS}/weaknesses-progress.test.ts`,
    test: "W17: a leader that is slow on purpose",
    without: patch(
      `${CONSENSUS}/leader-watch.ts`,
      "return (this.agreementMs + PROPOSE_MS) * this.#tolerance;",
      "return 1e9 * this.#tolerance;",
    ),
  },
  {
    name: "W18",
    attack: "What a link loses when it breaks never comes again, and all wait",
    rule: "everything that matters is sent again until there is progress",
    file: `${CONSENSUS}/weaknesses-progress.test.ts`,
    test: "W18: messages that links lost",
    without: patch(`${CONSENSUS}/progress.ts`, "  resend(core);\n", ""),
  },
  {
    name: "W19",
    attack: "Requests stand in line behind the one instance that is in flight",
    rule: "the next value takes all that came meanwhile",
    file: `${CONSENSUS}/weaknesses-progress.test.ts`,
    test: "W19: what comes while an instance is in flight",
    without: patch(
      `${CONSENSUS}/options.ts`,
      "batchBundlesMax: MAX_BUNDLES_PER_VALUE,",
      "batchBundlesMax: 1,",
    ),
  },
  {
    name: "Aardvark, 2009",
    attack: "A member sends what takes the others long to check, without end",
    rule: "each peer has a budget of work; beyond it only its votes are heard",
    file: `${CONSENSUS}/weaknesses-progress.test.ts`,
    test: "a member that makes the others check signatures without end",
    without: patch(`${CONSENSUS}/work-budget.ts`, "if (this.#left[peer]! > 0) return true;", "return true;"),
  },
  {
    name: "Zyzzyva, as broken in 2017",
    attack: "After a fast decision the next leader finds another value in the reports",
    rule: "votes that can decide fast are on disk, in every report, and bind the next leader",
    file: `${CONSENSUS}/fast-path-leader-change.test.ts`,
    test: "4 members: what the leader alone decided by logged WRITEs",
    without: "loggedWritesIgnored",
  },
  {
    name: "Twins, 2021",
    attack: "One key runs twice, each copy with a part of the others",
    rule: "votes that differ are shown to all, so that both copies are found out",
    file: `${CONSENSUS}/shown-votes.test.ts`,
    test: "a member that votes for one value here and for another one there",
    without: patch(
      `${CONSENSUS}/shown-votes.ts`,
      "  if (unsigned === undefined) {\n    core.broadcast(",
      "  if (unsigned === undefined) {\n    if (member >= 0) return;\n    core.broadcast(",
    ),
  },
  {
    name: "BFT Protocol Forensics, 2021",
    attack: "Liars make up a proof against a correct member, and it is shut out",
    rule: "only statements convict that the accused itself has signed",
    file: "src/replica/convictions.test.ts",
    test: "a proof that is none convicts nobody",
    without: patch(
      `${CONSENSUS}/evidence.ts`,
      "if (!checker.signedBy(evidence.member, statement, signature)) return false;",
      "",
    ),
  },
  {
    name: "ByzzFuzz, 2023",
    attack: "A leader changes one field of a right message a little, and signs it anew",
    rule: "a proposal is checked before the vote; one that is wrong in itself convicts",
    file: `${CONSENSUS}/flaws.test.ts`,
    test: "one false PROPOSE to one member convicts the leader",
    without: patch(
      `${CONSENSUS}/incoming.ts`,
      'if (message.type === "propose") falseProposal(core, from, message);',
      "",
    ),
  },
  {
    name: "Spinning, 2009",
    attack: "A leader that was replaced holds all up again each time that its turn comes",
    rule: "who has seen it fail passes over its turn for a while",
    file: `${CONSENSUS}/turns.test.ts`,
    test: "a leader that held requests back is passed over",
    without: patch("src/consensus/turns.ts", "core.accuse(BARRED);", "return;"),
  },
  {
    name: "Barred by hearsay",
    attack: "Liars have correct leaders barred",
    rule: "a member bars only whom it has seen fail itself",
    file: `${CONSENSUS}/turns.test.ts`,
    test: "nobody is barred that crashed or handed over",
    without: patch("src/consensus/turns.ts", "wasAccused || isDragging(core)", "true"),
  },
  {
    name: "All barred",
    attack: "Liars join whoever passes over a turn, until nobody leads",
    rule: "after f turns without a decision none is passed over",
    file: `${CONSENSUS}/turns.test.ts`,
    test: "f are barred at most",
    without: patch("src/consensus/turns.ts", "mayPass && ", ""),
  },
  {
    name: "Moved leader",
    attack: "A member orders that the leader hand over",
    rule: "only the leader's own wish counts, in its regency",
    file: `${CONSENSUS}/turns.test.ts`,
    test: "nobody gives away the lead of another one",
    without: patch(
      "src/consensus/turns.ts",
      "if (origin !== core.leader || regency !== core.regency) return false;",
      "",
    ),
  },
  {
    name: "Named liar",
    attack: "A leader names a liar many turns ahead, and timeouts double with each",
    rule: "they do not double on the way there",
    file: `${CONSENSUS}/turns.test.ts`,
    test: "a liar that was named many turns ahead",
    without: patch("src/consensus/leader-change.ts", " || isMoving(core) || endsEarly(core)", ""),
  },
  {
    name: "Framed result",
    attack: "Liars sign a false state, and a correct member is on record against it",
    rule: "a quorum of distinct members has signed the other result",
    file: `${CONSENSUS}/dissent.test.ts`,
    test: "less than a quorum that has signed one other result",
    without: patch("src/consensus/evidence.ts", "signers.size < membership.quorum || ", ""),
  },
  {
    name: "Flipped bit",
    attack: "Liars have a member shut out for what it signed while its state was damaged",
    rule: "a result against a quorum's convicts nobody",
    file: `${CONSENSUS}/dissent.test.ts`,
    test: "a member with a flipped bit comes on record",
    without: patch("src/replica/convictions.ts", "!isDissent(evidence)", "true"),
  },
  {
    name: "Two SYNCs",
    attack: "A leader begins its regency in another way for each member",
    rule: "each follower passes the SYNC on to f others",
    file: `${CONSENSUS}/contradictions.test.ts`,
    test: "a leader that gives one member another SYNC",
    without: patch("src/consensus/leader-change.ts", "passOn(core, regency, message);", "return;"),
  },
  {
    name: "Convict's vote",
    attack: "A member that was convicted goes on voting",
    rule: "nothing that it says is heard",
    file: "src/replica/shut-out.test.ts",
    test: "a convicted member is not heard",
    without: patch(
      "src/replica/replica.ts",
      "this.#own.proofs.tellWhy(from);\n      return;",
      "this.#own.proofs.tellWhy(from);",
    ),
  },
  {
    name: "Lone witness",
    attack: "A leader shows its lie to one member only, whose STOP alone replaces nobody",
    rule: "the proof goes to all, and who has it joins the STOP at once",
    file: "src/replica/convictions.test.ts",
    test: "where one member alone catches the leader",
    without: patch(
      "src/replica/proofs.ts",
      "} else this.#keep(conviction, evidence, core.monotonicMs);",
      "} else this.#proofs.set(nameOf(conviction, evidence), { conviction, evidence, orderedAtMs: core.monotonicMs });",
    ),
  },
  {
    name: "Rollback",
    attack: "A member is started on an old copy of its disk, and has forgotten what it promised",
    rule: "the others show it what it signed last, and it goes on probation",
    file: `${CONSENSUS}/old-disk.test.ts`,
    test: "with an old copy of its disk goes on probation",
    without: patch(`${CONSENSUS}/progress.ts`, "if (mayCost) remind(core, peer);", ""),
  },
  {
    name: "Rules held back",
    attack: "A liar never says that it knows the rules by which it would be convicted",
    rule: "a proof counts once all others know them",
    file: `${CONSENSUS}/flaws.test.ts`,
    test: "a liar does not get away by holding the rules back",
    without: patch("src/replica/cluster-state.ts", "member === accused", "false"),
  },
  {
    name: "Read-only requests in PBFT, 2021",
    attack: "A liar's answer keeps the reads of correct clients waiting",
    rule: "any quorum of answers will do: the lowest count",
    file: "src/replica/fences-liar.test.ts",
    test: "one liar costs a read nothing",
    without: patch(
      "src/replica/fences.ts",
      "return [...answers.values()].sort((a, b) => a - b)[this.#host.quorum - 1]!;",
      "return Math.max(...answers.values());",
    ),
  },
  {
    name: "Long-range attacks",
    attack: "Members that were removed tell a newcomer another history, with their old keys",
    rule: "it begins with the members that its operator names, and only their keys count",
    file: "src/replica/old-keys.test.ts",
    test: "three removed members of four make up another history",
    without: patch(
      "src/replica/succession.ts",
      "const ofView = { membership,",
      `const oldKeys = config.genesis.members.map(({ publicKey }) => publicKey);
      const verify = (key, ...signed) => [key, ...oldKeys].some((one) => config.verifier.verify(one, ...signed));
      const ofView = { verifier: { verify }, membership,`,
    ),
  },
  {
    name: "Unordered view",
    attack: "A liar announces a change of members that the operator signed, and that was never ordered",
    rule: "a later view counts once more of its own members say so than may lie in it or in the view before",
    file: "src/replica/succession-late.test.ts",
    test: "a member begins with the operator's word alone",
    without: patch(
      "src/replica/announcements.ts",
      "isInForce: count > announced.liarsMax };",
      "isInForce: count > 0 };",
    ),
  },
  {
    name: "Whitewashing",
    attack:
      "A member that was removed, perhaps for a lie, comes back under a new number with its old key, name or id",
    rule: "what belonged to any member of any view is never given to another one",
    file: "src/replica/views.test.ts",
    test: "key, name and id of a removed member never come back",
    without: patch("src/replica/views.ts", "return isNew && number === next++;", "return number === next++;"),
  },
  {
    name: "Old keys",
    attack: "Who has stolen an operator's key goes on to sign changes with it after it was taken away",
    rule: "a change takes the signatures of the operators that the view in force names",
    file: "src/replica/operators.test.ts",
    test: "operators hand over to others",
    without: patch("src/replica/cluster-state.ts", "    this.#operators = view.operators!;\n", ""),
  },
  {
    name: "Old keys, offline",
    attack: "With such a key somebody who knows the genesis alone is shown masters that never were",
    rule: "more than f members of each view have signed that the next one came",
    file: "src/node/view-chain.test.ts",
    test: "a key that was taken away makes no view of its own",
    without: patch("src/node/view-chain.ts", "if (said.length > f) return;", "if (said.length >= 0) return;"),
  },
  {
    name: "Eager learner",
    attack: "A master that has no vote signs all the same, and is counted where others are missing",
    rule: "members take nothing of a learner but questions, and how far it is",
    file: "src/replica/learners.test.ts",
    test: "who has a vote is made no learner",
    without: patch("src/replica/replica.ts", "if (!ASKED_BY_LEARNERS.has(message.type) || ", "if ("),
  },
  {
    name: "Convict's STOP",
    attack: "A liar asks for another leader before it is caught, and one doubter then deposes a correct one",
    rule: "the STOP of a convicted member is forgotten",
    file: "src/replica/shut-out.test.ts",
    test: "a convicted member's STOP from before counts no more",
    without: patch(`${CONSENSUS}/shut-out.ts`, "core.change.stops.delete(member);", ""),
  },
  {
    name: "Convict's bundles",
    attack: "A liar fills the pools of the others before it is caught, and that stays in their memory",
    rule: "the bundles of a convicted member leave the pool",
    file: "src/replica/shut-out.test.ts",
    test: "a convicted member's bundles that wait are dropped",
    without: patch(`${CONSENSUS}/shut-out.ts`, "core.pool.keepOnly(member, () => false);", ""),
  },
  {
    name: "Convict's ration",
    attack: "A convicted member goes on to have the others read large messages",
    rule: "it earns nothing by what is decided, and no share of their time",
    file: "src/replica/shut-out.test.ts",
    test: "a convicted member earns no ration",
    without: patch(`${CONSENSUS}/rations.ts`, "peer.isShutOut ? byBytes(0, NO_MESSAGES) : ", ""),
  },
  {
    name: "Hasty change",
    attack: "A liar helps to end a view that a correct member has not reached, and is silent in the next one",
    rule: "a view ends only when more than 2f of those that stay have spoken in it",
    file: "src/replica/succession-ready.test.ts",
    test: "a second change waits for the correct member that has missed the first",
    without: patch("src/replica/view-readiness.ts", ".length > 2 * next.f ?", ".length > next.f ?"),
  },
  {
    name: "False witness",
    attack: "A liar takes a place among the witnesses of a view with a signature that proves nothing",
    rule: "a witness is taken only with its own signature over both views",
    file: "src/replica/witnesses.test.ts",
    test: "only a member of the view before is a witness",
    without: patch(
      "src/replica/witnesses.ts",
      'if (!verifier.verify(publicKey, statement, signature)) return "badSignature";',
      "",
    ),
  },
  {
    name: "Forgotten proof",
    attack: "A liar waits until those who have caught it crash",
    rule: "a proof stays in the log until it is executed",
    file: "src/replica/convictions.test.ts",
    test: "a proof outlives the crash of all who have it",
    without: patch("src/replica/checkpoints.ts", "Math.max(sequence, this.#host.logProofs())", "sequence"),
  },
  {
    name: "Early report",
    attack: "A liar sends one of two reports before their regency begins",
    rule: "a report is compared whenever it comes, and to whomever",
    file: `${CONSENSUS}/contradictions.test.ts`,
    test: "a report that comes early",
    without: patch(
      `${CONSENSUS}/contradictions.ts`,
      "peer.earlyReport = before ?? { collect, report };",
      "{}",
    ),
  },
  {
    name: "No vote, no witness",
    attack: "A leader proposes two values for which nobody can vote",
    rule: "who leaves a regency without a vote shows the proposal",
    file: `${CONSENSUS}/shown-votes.test.ts`,
    test: "who leaves a regency without having voted",
    without: patch(`${CONSENSUS}/leader-change.ts`, "  showUnvoted(core);", ""),
  },
];

/** The table in docs/protocol.md. */
export function tableOfAttacks(): string {
  const rows = KNOWN_ATTACKS.map(({ name, attack, rule, file, test }) => {
    const title = test.replace(/^W\d+: /, "");
    return `| ${name} | ${attack} | ${rule} | \`${file.replace(/^src\//, "")}\`: ${title}... |`;
  });
  return [
    "| known as | attack | our rule | test that fails without it |",
    "|---|---|---|---|",
    ...rows,
    "",
  ].join("\n");
}
