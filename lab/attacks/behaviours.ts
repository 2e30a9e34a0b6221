/** The simulator's single behaviours, each by a real master that leads at first, with the occasions that a siege gives them. */
import type { ChildProcess } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { kmmrRpcs } from "../../src/gateway/messages/kmmr-api.ts";
import { calling, unanswered } from "../clusters/calls.ts";
import { moveLead } from "../clusters/leader.ts";
import { BEHAVIOUR_NAMES, type BehaviourName } from "../simulator/byzantine/catalogue.ts";
import { DOWN_MS, occasionFor, TURN_MS } from "../simulator/occasions.ts";
import type { Arena, Attack } from "./attack.ts";
import { BEHAVIOUR_VARIABLE } from "./behaving.ts";
import { replaceProcess } from "./replaced.ts";
import { expectTransfer, outgrowLogs } from "./states.ts";
import { bringAcceptsAbout } from "./taken-over.ts";

const BEHAVING = new URL("./behaving.ts", import.meta.url);
/** These give correct members a proof in every run. Others draw their lies, or need votes that are still open. */
const PROVABLE: readonly BehaviourName[] = ["equivocate", "doubleVote", "unfitValue"];

/** Hands the lead once round. A liar may have been caught, or passed over, on the way. */
async function takeTurns({ cluster, target, going }: Arena): Promise<void> {
  const next = cluster.members.indexOf(target) + 1;
  for (const member of [...cluster.members.slice(next), ...cluster.members.slice(0, next)]) {
    await sleep(TURN_MS);
    if (going()) await moveLead(cluster, member).catch(unanswered);
  }
}

async function returnWithoutState(arena: Arena): Promise<void> {
  const { cluster, restarts } = arena;
  const checkpoint = calling(cluster, cluster.members[0]!, (client) => client.call(kmmrRpcs.signState, {}));
  await Promise.all([
    checkpoint.catch(unanswered),
    restarts.restart(cluster, cluster.members.at(-1)!, DOWN_MS),
  ]);
  await expectTransfer(arena);
}

function behaving(name: BehaviourName): Attack {
  // Honest clients read in any case.
  const occasion = occasionFor(name);
  let liar: ChildProcess;
  return {
    name: `does-${name}`,
    by: "master",
    what: "a leader has this behaviour of the simulator",
    onEtcd: false,
    isFlood: false,
    leads: true,
    isProvable: PROVABLE.includes(name),
    dissents: name === "falseExecution",
    async prepare(arena) {
      liar = await replaceProcess(arena, arena.target, BEHAVING, { [BEHAVIOUR_VARIABLE]: name });
      if (occasion === "return") await outgrowLogs(arena);
    },
    async run(arena) {
      let hasActed = false;
      liar.stdio[3]!.once("data", () => {
        hasActed = true;
      });
      liar.kill("SIGUSR2");
      if (occasion === "turns") await takeTurns(arena);
      if (occasion === "return") await returnWithoutState(arena);
      if (name === "falseExecution") await bringAcceptsAbout(arena);
      while (arena.going()) await sleep(50);
      if (!hasActed) arena.delays.add("the lie was never told");
    },
  };
}

/** Twins are two real processes here (twins.ts). */
export const BEHAVIOUR_ATTACKS: readonly Attack[] = BEHAVIOUR_NAMES.filter((name) => name !== "twins").map(
  behaving,
);
