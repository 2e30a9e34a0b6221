/** All schemes, by name, each with the place in the cluster and the circumstances in which it does most. */
import type { Prng } from "../../../src/base/prng.ts";
import type { ConsensusOptions } from "../../../src/consensus/options.ts";
import type { SimulationOptions } from "../options.ts";
import {
  oldStops,
  silentAfterRestart,
  slowParts,
  stopsBesideLate,
  unprovenTail,
  withheldCheckpoints,
} from "./absences.ts";
import { adaptive } from "./adaptive.ts";
import { delaying, splitting } from "./calculating.ts";
import { claimAhead } from "./claim-ahead.ts";
import { lostValue, privateCertificate, slowKnower } from "./decisions.ts";
import { censor, earlyToOne, halfLink, lateToOne, leftOut, oneShort, twoValues } from "./leading.ts";
import { askedBundles, bundlesToLeader, hiddenBundles, unsignedBundles } from "./origins.ts";
import type { SchemeMaker } from "./scheme.ts";

export interface SchemeEntry {
  readonly make: SchemeMaker;
  /** Whether the liars have the first regencies, or come last in turn. */
  readonly role: "leader" | "follower";
  readonly consensus?: Partial<ConsensusOptions>;
  /**
   * Set while it still does harm: what. Such a scheme is in no ordinary seed, and its harm fails no run. To be taken
   * away with the mend; a siege says when it is out of date.
   */
  readonly open?: string;
  /** It takes so many messages that it is in sieges only: an ordinary seed would take many times as long. */
  readonly isFlood?: true;
  /** Keys that are there before the attack begins. */
  readonly filledKeys?: number;
  /** Whether the network, not the liars, keeps a correct member away for long. */
  readonly cutsOneOff?: true;
  /** All that it is after is one leader change, so its siege allows none. Ordinary seeds have many anyhow, and go without it. */
  readonly keepsLeader?: true;
  /** In its siege only the last member has clients: those of others would show the leader up. */
  readonly hasOneWriter?: true;
}

/** Checkpoints come often, so that a short run has many. */
export const OFTEN = { checkpointInstances: 32, certifyInstances: 4, keptCheckpoints: 1 };

const ENTRIES = {
  privateCertificate: {
    make: privateCertificate,
    role: "leader",
  },
  lostValue: { make: lostValue, role: "leader" },
  claimAhead: { make: claimAhead, role: "leader" },
  slowKnower: {
    make: slowKnower,
    role: "leader",
  },
  unsignedBundles: { make: unsignedBundles, role: "follower" },
  hiddenBundles: { make: hiddenBundles, role: "follower" },
  bundlesToLeader: { make: bundlesToLeader, role: "follower" },
  censor: { make: censor, role: "leader" },
  halfLink: { make: halfLink, role: "leader" },
  leftOut: { make: leftOut, role: "leader" },
  silentAfterRestart: {
    make: silentAfterRestart,
    role: "follower",
  },
  unprovenTail: { make: unprovenTail, role: "follower" },
  oldStops: { make: oldStops, role: "follower" },
  withheldCheckpoints: {
    make: withheldCheckpoints,
    role: "follower",
    consensus: OFTEN,
    cutsOneOff: true,
  },
  slowParts: {
    make: slowParts,
    role: "follower",
    consensus: OFTEN,
    filledKeys: 4_000,
  },
  oneShort: { make: oneShort, role: "follower" },
  lateToOne: { make: lateToOne, role: "leader" },
  earlyToOne: { make: earlyToOne, role: "leader", hasOneWriter: true },
  twoValues: { make: twoValues, role: "leader" },
  adaptive: { make: adaptive, role: "leader" },
  delaying: { make: delaying, role: "leader" },
  splitting: { make: splitting, role: "leader" },
  askedBundles: { make: askedBundles, role: "follower", isFlood: true },
  stopsBesideLate: {
    make: stopsBesideLate,
    role: "follower",
    consensus: OFTEN,
    filledKeys: 4_000,
    cutsOneOff: true,
    keepsLeader: true,
  },
} satisfies Record<string, SchemeEntry>;

export type SchemeName = keyof typeof ENTRIES;

export const SCHEMES: Readonly<Record<SchemeName, SchemeEntry>> = ENTRIES;
export const SCHEME_NAMES = Object.keys(ENTRIES) as readonly SchemeName[];
/** Those that the cluster bears. */
export const BORNE_SCHEMES = SCHEME_NAMES.filter((name) => SCHEMES[name].open === undefined);
/** Those that are in ordinary seeds, too. */
const ORDINARY_SCHEMES = BORNE_SCHEMES.filter((name) => !SCHEMES[name].isFlood && !SCHEMES[name].keepsLeader);

/** Part of the seeds with Byzantine members in which these have a common plan. */
const SCHEME_SHARE = 0.3;
/** Those that make up their lies anew for each state are drawn apart, and get more of these seeds than any other. */
const CALCULATING: readonly SchemeName[] = ["delaying", "splitting"];
const CALCULATING_SHARE = 0.25;

/** In some seeds the liars follow a scheme, beside whatever each of them does for itself. */
export function drawScheme(
  prng: Prng,
  safetyMs: number,
  isCertain = false,
): Pick<SimulationOptions, "scheme"> {
  if (!prng.chance(SCHEME_SHARE) && !isCertain) return {};
  const fromMs = safetyMs * (0.1 + prng.below(60) / 100);
  const scripted = prng.pick(ORDINARY_SCHEMES.filter((name) => !CALCULATING.includes(name)));
  const name = prng.chance(CALCULATING_SHARE) ? prng.pick(CALCULATING) : scripted;
  return { scheme: { name, fromMs, filledKeys: 0 } };
}
