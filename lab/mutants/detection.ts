/** Rules that find out what convicts nobody, each left out, with the test that must fail then. `npm run known-attacks` runs them. */
import { hole, type OldHole, patch } from "./old-holes.ts";

export const DETECTION: readonly OldHole[] = [
  hole(
    "Dissent, a false root comes on no record",
    "consensus/dissent.test.ts",
    "false roots, before or after",
    patch("consensus/dissent.ts", "if (equalBytes(root, stable.root)) return;", "return;"),
  ),
  hole(
    "Dissent, a false execution comes on no record",
    "consensus/dissent.test.ts",
    "a member with a flipped bit comes on record",
    patch("consensus/dissent.ts", "record(core, signed, others);", ""),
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
];
