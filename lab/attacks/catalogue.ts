import { setTimeout as sleep } from "node:timers/promises";
import { Worker } from "node:worker_threads";
import { LIE_NAMES } from "../../src/lies/lies.ts";
import type { Arena, Attack } from "./attack.ts";
import { CLIENT_ATTACKS, type ClientAttack, type Door } from "./client-attacks.ts";
import { fullQuota, largeState } from "./full-quota.ts";
import { heldRequests } from "./held-requests.ts";
import { KEY_ATTACKS } from "./key-attacks.ts";
import { swingingTime } from "./leases.ts";
import { MACHINE_ATTACKS } from "./machines.ts";
import { MISHAPS } from "./mishaps.ts";
import { heavyState, slowParts, withheldCheckpoints } from "./states.ts";
import { PORT_ATTACKS } from "./strangers.ts";
import { demoLie, leaderStays, lyingMaster, peerFlood, restartLast } from "./taken-over.ts";
import { twins } from "./twins.ts";
import { twoStories } from "./two-stories.ts";

/** A client's attack, in a thread of its own. */
function byClient({ name, what, prepare }: ClientAttack): Attack {
  const doorOf = ({ cluster, target }: Arena): Door => ({ url: target.clientUrl, tls: cluster.tls });
  return {
    name,
    by: "client",
    what,
    onEtcd: true,
    isFlood: true,
    prepare: async (arena) => prepare?.(doorOf(arena)),
    async run(arena) {
      const workerData = { name, door: doorOf(arena) };
      const thread = new Worker(new URL("./client-thread.ts", import.meta.url), { workerData });
      let failure: Error | undefined;
      thread.once("error", (error) => {
        failure = error as Error;
      });
      while (arena.going()) await sleep(50);
      await thread.terminate();
      if (failure !== undefined) throw failure;
    },
  };
}

/** For whoever has little time: one of each kind of attacker, and of what it goes for. */
export const SHORT_SET: readonly string[] = [
  "privateCertificate",
  "lie-two-proposals",
  "peer-heartbeats",
  "many-deletes",
  "settings",
  "unread-answers",
  "older-disk",
];

/** All attacks. */
export const ATTACKS: readonly Attack[] = [
  lyingMaster("privateCertificate", "a leader alone can prove a decision"),
  lyingMaster("censor", "a leader hears of others' requests late"),
  peerFlood("heartbeats", "the smallest messages, as many as fit"),
  ...CLIENT_ATTACKS.map(byClient),
  ...KEY_ATTACKS.map(byClient),
  byClient(heldRequests),
  ...PORT_ATTACKS,
  heavyState,
  largeState,
  fullQuota(
    CLIENT_ATTACKS.filter(({ name }) => ["unread-answers", "unfinished-requests"].includes(name)).map(
      byClient,
    ),
  ),
  ...MISHAPS,
  ...MACHINE_ATTACKS,
  lyingMaster("slowKnower", "a leader lets one master alone know a decision"),
  lyingMaster("oldStops", "a wish for another leader, added to one that a master had seconds ago", {
    cutsLinks: true,
    leastMs: 8_000,
    beside: leaderStays,
  }),
  withheldCheckpoints,
  slowParts,
  swingingTime(),
  lyingMaster("lostValue", "a leader claims what nobody has any more"),
  lyingMaster("unsignedBundles", "another bundle for each member, unsigned"),
  lyingMaster("hiddenBundles", "bundles that the leader alone does not have"),
  lyingMaster("bundlesToLeader", "bundles that the leader alone has"),
  lyingMaster("askedBundles", "requests for the newest bundles of the others, a thousand a second"),
  lyingMaster("halfLink", "a leader closes one lane of each link, and ignores all requests"),
  lyingMaster("leftOut", "a leader leaves one master out"),
  lyingMaster("silentAfterRestart", "no votes while another master restarts"),
  lyingMaster("unprovenTail", "falsely signed votes while another master restarts, and then none"),
  lyingMaster("oneShort", "votes for the leader alone, so that others are one short"),
  lyingMaster("lateToOne", "a leader is late to one master, for which all have to wait"),
  lyingMaster("earlyToOne", "a leader proposes to one master at once, and to the others late"),
  lyingMaster("twoValues", "a leader proposes two values, and votes late", { isProvable: true }),
  lyingMaster("adaptive", "a leader tries lies in all combinations, and keeps the worst", { isUneven: true }),
  lyingMaster("delaying", "a leader tells each master what delays the decision most", { isUneven: true }),
  lyingMaster("splitting", "a leader tells each master what splits them most", { isUneven: true }),
  twins(),
  ...LIE_NAMES.map((name) => (name === "two-stories" ? twoStories() : demoLie(name))),
  peerFlood("reconnects", "small messages, by connections of a moment"),
  peerFlood("garbage", "bytes that are no message"),
  peerFlood("empty-bundles", "bundles of one byte, which cannot be read"),
  peerFlood("fences", "questions how far reads may go"),
  peerFlood("dripped-fences", "questions how far reads may go, each sent by itself"),
  peerFlood("dripped-signs", "signs of life, each sent by itself"),
  peerFlood("dripped-bytes", "one byte in each record of TLS"),
  peerFlood("dripped-segments", "one byte in each segment of TCP"),
  peerFlood("votes", "votes for instances to come"),
  peerFlood("late-votes", "votes for two old instances in turn"),
  peerFlood("decisions", "requests for all decisions"),
  peerFlood("states", "requests for the state"),
  peerFlood("runs", "the messages that take longest to read, while another master restarts", restartLast),
  peerFlood("operations", "as many small operations as fit into bundles"),
  peerFlood("bundles", "as many bundles of 0.5 MB as the others take"),
  peerFlood("surplus", "the same, and 30 MB a second more for each"),
];
