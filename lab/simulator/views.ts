/** Seeds in which members change (operator.ts). */
import { Prng } from "../../src/base/prng.ts";
import { logarithmic, type SimulationOptions } from "./options.ts";

/** The same seed in a cluster whose members change. */
export function withViews(options: SimulationOptions): SimulationOptions {
  const prng = new Prng(options.seed + 0x71e35);
  const { scheme, ...others } = options;
  return {
    ...others,
    // Schemes know one view only; the liars keep what needs none.
    ...(scheme === undefined ? {} : { rushFromMs: scheme.fromMs }),
    faulty: options.faulty.map((member) =>
      // Two processes of one member are two clusters of views, too: that is left to the other seeds.
      member.kind === "byzantine"
        ? { ...member, behaviours: member.behaviours.filter((name) => name !== "twins") }
        : member,
    ),
    leftDead: [],
    safetyMs: 2 * options.safetyMs,
    views: { meanMs: logarithmic(prng, 100, 1_000), spares: 8 },
  };
}
