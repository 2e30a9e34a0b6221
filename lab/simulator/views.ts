/** Seeds in which members change (operator.ts). */
import { Prng } from "../../src/base/prng.ts";
import type { BehaviourName } from "./byzantine/catalogue.ts";
import { isOfViews, VIEW_BEHAVIOURS } from "./byzantine/view-lies.ts";
import { logarithmic } from "./logarithmic.ts";
import type { SimulationOptions } from "./options.ts";

/** Part of the seeds with liars in which these tell one kind of lie about views. */
const VIEW_LIE_SHARE = 0.35;

/** The same seed in a cluster whose members change. */
export function withViews(options: SimulationOptions): SimulationOptions {
  const prng = new Prng(options.seed + 0x71e35);
  const { scheme, ...others } = options;
  const meanMs = logarithmic(prng, 100, 1_000);
  // The same for all liars: it takes several to make a view believed.
  const drawn = VIEW_BEHAVIOURS.filter(() => prng.chance(VIEW_LIE_SHARE));
  const withLies = (names: readonly BehaviourName[]) =>
    names.some(isOfViews) ? names : [...names, ...drawn];
  return {
    ...others,
    // Schemes know one view only; the liars keep what needs none.
    ...(scheme === undefined ? {} : { rushFromMs: scheme.fromMs }),
    faulty: options.faulty.map((member) =>
      // Two processes of one member are two clusters of views, too: that is left to the other seeds.
      member.kind === "byzantine"
        ? { ...member, behaviours: withLies(member.behaviours).filter((name) => name !== "twins") }
        : member,
    ),
    leftDead: [],
    safetyMs: 2 * options.safetyMs,
    views: { meanMs, spares: 8 },
  };
}
