/** Masters in an attacker's hands: real ones that lie by a scheme, and others' keys in a process that floods. */

import type { ChildProcess } from "node:child_process";
import { openSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { Readable, Writable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { askDemo, type ControlRequest } from "../../src/cli/demo-control.ts";
import { readRunning } from "../../src/cli/demo-state.ts";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { kmmrRpcs } from "../../src/gateway/messages/kmmr-api.ts";
import { DISSENTING, LIES, type LieName, PROVABLE } from "../../src/lies/lies.ts";
import { calling, unanswered } from "../clusters/calls.ts";
import { configFileOf } from "../clusters/cluster.ts";
import { moveLead } from "../clusters/leader.ts";
import { spawnBound } from "../clusters/processes.ts";
import { SCHEMES, type SchemeName } from "../simulator/schemes/catalogue.ts";
import type { Arena, Attack } from "./attack.ts";
import type { LinkFailure } from "./failing-links.ts";
import { type CutRequest, type Mishap, SCHEME_VARIABLE, type Uneven } from "./liar.ts";
import { replaceProcess, stopAttacker } from "./replaced.ts";

const LIAR = new URL("./liar.ts", import.meta.url);
const LATE = { times: 4, intervalMs: 1_000, durationMs: 60 };
const FAILING_LINKS = new URL("./failing-links.ts", import.meta.url);
const FLOODER = fileURLToPath(new URL("./flooder.ts", import.meta.url));
/** A master of the demo loads its lie when it is told to. */
const LOADING_MS = 500;
const FLOODER_START_MS = 1_500;

/** What a scheme needs, and is held to, beyond what all do. */
export interface SchemeOptions
  extends Partial<Pick<Attack, "isFlood" | "isProvable" | "leastMs" | "prepare">> {
  /** Whether links of the last master fail when the scheme says so. Its own clients wait then. */
  readonly cutsLinks?: true;
  /** Whether it has to give proposals or votes to some and not to others: a scheme that picks its lies may pick none. */
  readonly isUneven?: true;
  /** Goes on while the master lies. */
  readonly beside?: Attack["run"];
  /** Once that is over, and restarted masters serve. */
  readonly afterwards?: Attack["run"];
}

/** A real master that follows one of the simulator's schemes. */
export function lyingMaster(name: SchemeName, what: string, options: SchemeOptions = {}): Attack {
  const { cutsLinks, isUneven, beside, afterwards, ...more } = options;
  let liar: ChildProcess | undefined;
  let unlucky: ChildProcess | undefined;
  const fail = (failure: LinkFailure) =>
    (unlucky!.stdio[3] as Writable).write(`${JSON.stringify(failure)}\n`);
  return {
    name,
    by: "master",
    what,
    onEtcd: false,
    isFlood: false,
    leads: SCHEMES[name].role === "leader",
    ...more,
    async prepare(arena) {
      const last = arena.cluster.members.at(-1)!;
      if (cutsLinks) {
        unlucky = await replaceProcess(arena, last, FAILING_LINKS);
        arena.restarts.names.add(last.name);
        // Two that have restarted in one instance may not vote in it, and the liar would come to lead.
        await calling(arena.cluster, last, (client) => client.call(rpcs.put, { key: "restarted" }));
      }
      liar = await replaceProcess(arena, arena.target, LIAR, { [SCHEME_VARIABLE]: name });
      await more.prepare?.(arena);
    },
    async run(arena) {
      // The index of a member is its place in the genesis, and in the demo.
      const { cluster, restarts, going, delays } = arena;
      let unevenCount = 0;
      let restarted = Promise.resolve();
      const failures: LinkFailure[] = [];
      createInterface({ input: liar!.stdio[3] as Readable }).on("line", (line) => {
        const mishap = JSON.parse(line) as Mishap | Uneven;
        if (mishap.type === "uneven") unevenCount += mishap.count;
        else if (mishap.type === "restart") {
          restarted = restarted.then(async () => {
            if (going()) await restarts.restart(cluster, cluster.members[mishap.member]!, mishap.downMs);
          });
        } else if (going()) {
          failures.push(failureAt(cluster.members.length - 1, mishap));
          fail(failures.at(-1)!);
        }
      });
      liar!.kill("SIGUSR2");
      await beside?.(arena);
      while (going()) await sleep(50);
      for (const failure of failures) fail({ ...failure, durationMs: 0 });
      await restarted;
      if (isUneven && unevenCount === 0) delays.add("the liar has told all the same");
      await afterwards?.(arena);
    },
  };
}

function failureAt(member: number, { from, to, durationMs }: CutRequest): LinkFailure {
  if (from !== member && to !== member) throw new Error("only the links of the last master fail on command");
  return to === member ? { way: "from", member: from, durationMs } : { way: "to", member: to, durationMs };
}

/** Beside a scheme that gives nobody a reason for another leader. A busy machine may. */
export async function leaderStays({ cluster, going, delays }: Arena): Promise<void> {
  const ask = () => calling(cluster, cluster.members[0]!, (client) => client.status()).catch(unanswered);
  const before = await ask();
  while (going()) await sleep(50);
  if ((await ask())?.term !== before?.term) delays.add("the leader was changed");
}

/** Not by the command, whose start would count as time that a liar went unnoticed. */
async function order({ target }: Arena, request: Omit<ControlRequest, "master">): Promise<void> {
  const { controlSocket } = readRunning(join(target.dataDir, "..", ".."))!;
  const { ok, text } = await askDemo(controlSocket, { ...request, master: target.name });
  if (!ok) throw new Error(text);
}

/** While all masters are quick nobody sends an ACCEPT, and so nobody can lie in one: the last master is late a few times. */
export async function bringAcceptsAbout({ cluster }: Arena): Promise<void> {
  const pid = cluster.members.at(-1)!.pid!;
  for (let count = 0; count < LATE.times; count++) {
    await sleep(LATE.intervalMs);
    process.kill(pid, "SIGSTOP");
    await sleep(LATE.durationMs);
    process.kill(pid, "SIGCONT");
  }
}

/** A lie of `kmmr demo lie`, told by the leader, which goes on with it once it is none any more. */
export function demoLie(how: LieName): Attack {
  const takesOver = LIES[how].needs === "newLead";
  return {
    name: `lie-${how}`,
    by: "master",
    what: `a leader ${LIES[how].about}`,
    onEtcd: false,
    isFlood: how === "flood",
    leads: !takesOver,
    isProvable: PROVABLE.includes(how),
    dissents: DISSENTING.includes(how),
    async run(arena) {
      const { cluster, target, going, delays } = arena;
      await order(arena, { command: "lie", how });
      if (takesOver) {
        await sleep(LOADING_MS);
        // It may be caught before anybody has said that it leads.
        await moveLead(cluster, target).catch(unanswered);
      }
      if (how === "bad-accepts") await bringAcceptsAbout(arena);
      // The next checkpoint may else come after the attack.
      if (how === "false-state")
        await calling(cluster, cluster.members[0]!, (client) => client.call(kmmrRpcs.signState, {}));
      while (going()) await sleep(50);
      // No breach, for a busy machine may take the lead from it before it has anything to lie about.
      if (!cluster.events?.some((event) => event.startsWith(`${target.name} lies: `)))
        delays.add("the lie was never told");
      if (how === "last-number") await writeWhenHonest(arena);
    },
  };
}

async function writeWhenHonest({ cluster, target, breaches }: Arena): Promise<void> {
  cluster.kill(target.name);
  await cluster.restart(target.name);
  const put = await calling(cluster, target, (client) => client.call(rpcs.put, { key: "honest" })).catch(
    unanswered,
  );
  if (put === undefined) breaches.add(`${target.name} cannot write, though it is honest again`);
}

/** Beside a flood: the last master starts again, and the others need it to catch up. */
export async function restartLast({ cluster, restarts }: Arena): Promise<void> {
  await sleep(FLOODER_START_MS);
  await restarts.restart(cluster, cluster.members.at(-1)!, 0);
}

/** A master's keys in the hands of a process that sends others as much as it can. */
export function peerFlood(mode: string, what: string, beside?: Attack["run"]): Attack {
  return {
    name: `peer-${mode}`,
    by: "master",
    what,
    onEtcd: false,
    isFlood: true,
    async run(arena) {
      const { cluster, target, folder, going } = arena;
      cluster.kill(target.name);
      const log = openSync(join(folder, `${target.name}-flooder.log`), "a");
      const flooder = spawnBound(process.execPath, [FLOODER, configFileOf(target), mode], {
        stdio: ["ignore", log, log],
      });
      await beside?.(arena);
      while (going()) await sleep(50);
      await stopAttacker(flooder);
    },
  };
}
