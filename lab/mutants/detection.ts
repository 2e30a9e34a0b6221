/** Rules that find a fault out, and that no seed is sure to try: each left out, with the test that must fail then. `npm run known-attacks` runs them. */
import { hole, type OldHole, patch } from "./old-holes.ts";

export const DETECTION: readonly OldHole[] = [
  hole(
    "Dissent, a false root comes on no record",
    "consensus/dissent.test.ts",
    "false roots, before or after",
    patch("consensus/dissent.ts", "statement: of(root), signature", "statement: of(agreed.root), signature"),
  ),
  hole(
    "Dissent, a false execution comes on no record",
    "consensus/dissent.test.ts",
    "a member with a flipped bit comes on record",
    patch("consensus/dissent.ts", "return record(core, doubt.signed, others);", "return true;"),
  ),
  hole(
    "Dissent, a false root is forgotten with the next checkpoint",
    "consensus/dissent.test.ts",
    "or is not the newest any more",
    patch("replica/root-ledger.ts", ".slice(1 - CHECKPOINTS_KEPT)", ".slice(0, 0)"),
  ),
  hole(
    "Dissent, a decoy settles all doubts",
    "consensus/dissent.test.ts",
    "whose quorum has an unsigned vote",
    patch(
      "consensus/dissent.ts",
      "if (quorum.length < core.quorum) return false;",
      "if (quorum.length < core.quorum) return true;",
    ),
  ),
  hole(
    "Divergence, a wrong root goes unnoticed",
    "replica/divergence.test.ts",
    "a record that went wrong where no vote shows it",
    patch("replica/divergence.ts", "else this.#diverge(cid, []);", ""),
  ),
  hole(
    "Divergence, the operation is not named",
    "replica/write-trail.test.ts",
    "of thirty writes of one key",
    patch("replica/write-trail.ts", "this.#doubt ??= this.#putAside(cid);", ""),
  ),
  hole(
    "Inspection, damage is not mended",
    "replica/inspection.test.ts",
    "altered, ",
    patch("replica/inspection.ts", "this.#host.damaged(damage);", ""),
  ),
  hole(
    "Restraint, a slow member keeps the fast path",
    "consensus/fast-path-cluster.test.ts",
    "a member that never says that it logs",
    patch("consensus/fast-policy.ts", "this.#fromMs = nowMs + slowest.backOffMs;", ""),
  ),
  hole(
    "Suspicion, it never ends",
    "consensus/suspects.test.ts",
    "a member is suspect for an hour",
    patch("consensus/progress.ts", "peer.suspect = monotonicMs - peer.suspectedAtMs < termMs;", ""),
  ),
  hole(
    "Context, a misnamed bundle convicts nobody",
    "consensus/unfit-values.test.ts",
    "a leader that tells one member, and says nothing else",
    patch("consensus/refused-proposals.ts", 'if (body !== undefined) yield ["body", [body.encoded]];', ""),
  ),
  hole(
    "Context, any bundle shows that another one is misnamed",
    "consensus/unfit-values.test.ts",
    "nothing that was said, or that liars can make",
    patch("consensus/unfit-values.ts", "equalBytes(named.digest, body.digest) && ", ""),
  ),
  hole(
    "Context, a leader may go against its SYNC",
    "consensus/unfit-values.test.ts",
    "another value than its own SYNC binds",
    patch(
      "consensus/refused-proposals.ts",
      'else convicts(core, refused, "binding", [sync, ...decision]);',
      "",
    ),
  ),
  hole(
    "Context, a SYNC binds who has not signed it",
    "consensus/unfit-values.test.ts",
    "not where that value was decided after all",
    patch("consensus/unfit-values.ts", "!checker.signedBy(member, statement, sync.signature)", "false"),
  ),
  hole(
    "Context, a value convicts that was decided after all",
    "consensus/unfit-values.test.ts",
    "not where that value was decided after all",
    patch(
      "consensus/unfit-values.ts",
      "!equalBytes(decidedBefore(write.cid + 1, parts.slice(1), view), write.digest)",
      "true",
    ),
  ),
  hole(
    "Context, too many bundles convict nobody",
    "consensus/unfit-values.test.ts",
    "a leader that tells one member, and says nothing else",
    patch("consensus/refused-proposals.ts", 'yield ["bundles", []];', ""),
  ),
  hole(
    "Context, a full value convicts",
    "consensus/unfit-values.test.ts",
    "not for as many as a value may have",
    patch(
      "consensus/unfit-values.ts",
      "loadBytes > MAX_BODIES_SIZE_BYTES",
      "loadBytes >= MAX_BODIES_SIZE_BYTES",
    ),
  ),
  hole(
    "Context, too many operations convict nobody",
    "consensus/unfit-values.test.ts",
    "a leader is convicted for too many operations",
    patch("consensus/refused-proposals.ts", "parts.push(body.encoded);", ""),
  ),
];
