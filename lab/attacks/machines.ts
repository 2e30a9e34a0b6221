/** What happens on the machines of honest masters: clocks are set, a process fails, somebody else is logged in. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, chownSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { get } from "node:https";
import { type AddressInfo, createServer } from "node:net";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { EPHEMERAL_PREFIX, writeRunning } from "../../src/cli/demo-state.ts";
import { freePorts } from "../../src/cli/free-ports.ts";
import { readTlsFiles } from "../../src/cli/tls-files.ts";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { LOCK_FILE } from "../../src/node/process-lock.ts";
import { calling, unanswered } from "../clusters/calls.ts";
import { type ClusterMember, configFileOf } from "../clusters/cluster.ts";
import { runKmmr } from "../clusters/command.ts";
import { metricOf } from "../clusters/metrics-page.ts";
import { isAlive, stopChild } from "../clusters/processes.ts";
import { ACCIDENT_VARIABLE, type Accident, MISWRITTEN } from "./accidents.ts";
import type { Arena, Attack } from "./attack.ts";
import { BY_OPERATOR } from "./mishaps.ts";
import { replaceProcess, spawnMaster } from "./replaced.ts";
import { isProbed } from "./strangers.ts";

const ACCIDENTS = new URL("./accidents.ts", import.meta.url);
const AGAIN_MS = 50;
/** For what takes a moment on a machine that is not busy. */
const PATIENCE_MS = 5_000;
/** The engine writes once a second. */
const WRITTEN_MS = 1_500;
const NOBODY = 65534;

/** Starts the member again, so that SIGUSR2 brings the accident. */
async function proneTo(accident: Accident, arena: Arena, member: ClusterMember): Promise<void> {
  await replaceProcess(arena, member, ACCIDENTS, { [ACCIDENT_VARIABLE]: accident });
  // Two that have restarted in one instance may not vote in it.
  await calling(arena.cluster, member, (client) => client.call(rpcs.put, { key: "restarted" }));
}

async function comesTrue(isSo: () => boolean | Promise<boolean>, withinMs = PATIENCE_MS): Promise<boolean> {
  const deadlineMs = performance.now() + withinMs;
  while (!(await isSo())) {
    if (performance.now() > deadlineMs) return false;
    await sleep(AGAIN_MS);
  }
  return true;
}

/** What the member has by itself; undefined where it refuses. */
async function ownValue({ cluster }: Arena, member: ClusterMember, key: string): Promise<string | undefined> {
  const read = calling(cluster, member, (client) => client.call(rpcs.range, { key, serializable: true }));
  return read.then(({ kvs = [] }) => kvs[0]?.value ?? "", unanswered);
}

function isLive({ cluster }: Arena, { clientUrl, probePort }: ClusterMember): Promise<boolean> {
  // Without a quorum etcd answers at that port alone, which is where kubeadm has it probed.
  if (probePort !== undefined) return isProbed(probePort);
  return new Promise((resolve) => {
    const options = {
      ...readTlsFiles(cluster.tls ?? {}),
      agent: false,
      signal: AbortSignal.timeout(PATIENCE_MS),
    };
    get(`${clientUrl}/livez`, options, (answer) => resolve(answer.resume().statusCode === 200)).on(
      "error",
      () => resolve(false),
    );
  });
}

/** Restarts the last master while all others stand still, and looks at it before they go on. */
async function restartAlone(arena: Arena, look: (last: ClusterMember) => Promise<void>): Promise<void> {
  const { cluster, restarts, delays } = arena;
  const last = cluster.members.at(-1)!;
  const signalOthers = (signal: NodeJS.Signals) => {
    for (const { pid } of cluster.members.slice(0, -1)) process.kill(pid!, signal);
  };
  restarts.names.add(last.name);
  await restarts.uncounted(async () => {
    signalOthers("SIGSTOP");
    cluster.kill(last.name);
    const started = cluster.restart(last.name);
    try {
      if (!(await comesTrue(() => isLive(arena, last), 2 * PATIENCE_MS)))
        delays.add(`${last.name} does not say that it is alive, and a kubelet would end it`);
      await look(last);
    } finally {
      signalOthers("SIGCONT");
    }
    await started;
  });
}

const clocksBack: Attack = {
  ...BY_OPERATOR,
  name: "clocks-back",
  what: "all clocks are set back by an hour, and a lease is to end",
  async prepare(arena) {
    const { cluster, target, breaches } = arena;
    for (const member of cluster.members) await proneTo("hourBack", arena, member);
    // Only now is the cluster idle.
    await calling(cluster, target, async (client) => {
      const { ID = 0n } = await client.call(rpcs.leaseGrant, { TTL: 100 });
      await sleep(4_000);
      const { TTL = 0 } = await client.call(rpcs.leaseTimeToLive, { ID });
      if (TTL > 98) breaches.add("in an idle cluster the time of a lease stands still");
    });
  },
  run: ({ cluster, target, delays }) =>
    calling(cluster, target, async (client) => {
      const { ID = 0n } = await client.call(rpcs.leaseGrant, { TTL: 2 });
      for (const { pid } of cluster.members) process.kill(pid!, "SIGUSR2");
      const hasEnded = async () => (await client.call(rpcs.leaseTimeToLive, { ID })).TTL === -1;
      if (!(await comesTrue(hasEnded))) delays.add("a lease has not ended in its time");
    }),
};

const clockAhead: Attack = {
  ...BY_OPERATOR,
  name: "clock-ahead",
  what: "one clock is set ahead by 10 s, and then another master is away",
  prepare: (arena) => proneTo("tenSecondsAhead", arena, arena.target),
  async run({ cluster, target, restarts, delays }) {
    process.kill(target.pid!, "SIGUSR2");
    const saysSo = async () => (await metricOf(cluster, target, "kmmr_clock_behind_seconds")) < -9;
    if (!(await comesTrue(saysSo))) delays.add("nothing says that a clock is wrong");
    await restarts.restart(cluster, cluster.members.at(-1)!, 0, async () => {
      const put = calling(cluster, cluster.members[0]!, (client) => client.call(rpcs.put, { key: "needed" }));
      if ((await put.catch(unanswered)) === undefined) delays.add("the master with that clock does not vote");
    });
  },
};

const noQuorum: Attack = {
  ...BY_OPERATOR,
  name: "no-quorum",
  onEtcd: true,
  what: "a master restarts while the others stand still: it is to be alive, and to read what it has",
  async prepare({ cluster, target }) {
    await calling(cluster, target, (client) => client.call(rpcs.put, { key: "before", value: "there" }));
  },
  run: (arena) =>
    restartAlone(arena, async (last) => {
      if (!(await comesTrue(async () => (await ownValue(arena, last, "before")) === "there")))
        arena.delays.add(`${last.name} refuses serializable reads`);
    }),
};

const wrongState: Attack = {
  ...BY_OPERATOR,
  name: "wrong-state",
  misleads: true,
  what: "a master finds that it has written something else than the others, and is restarted",
  prepare: (arena) => proneTo("miswrite", arena, arena.cluster.members.at(-1)!),
  async run(arena) {
    const { cluster, target, breaches, delays } = arena;
    const last = cluster.members.at(-1)!;
    const read = () => ownValue(arena, last, MISWRITTEN);
    process.kill(last.pid!, "SIGUSR2");
    await sleep(AGAIN_MS);
    await calling(cluster, target, (client) => client.call(rpcs.put, { key: MISWRITTEN, value: "b" }));
    if (!(await comesTrue(async () => (await read()) === undefined))) delays.add("it was never found out");
    await sleep(WRITTEN_MS);
    await restartAlone(arena, async () => {
      if (await comesTrue(async () => (await read()) === "c", WRITTEN_MS))
        breaches.add(`${last.name} serves its wrong state after a restart`);
    });
    if (!(await comesTrue(async () => (await read()) === "b"))) delays.add("it was not mended");
  },
};

const ownFailure: Attack = {
  ...BY_OPERATOR,
  name: "own-failure",
  what: "a master meets an error of its own in the middle of its writes, and has to end",
  prepare: (arena) => proneTo("failure", arena, arena.cluster.members.at(-1)!),
  async run({ cluster, target, restarts, delays }) {
    const last = cluster.members.at(-1)!;
    restarts.names.add(last.name);
    // That it ends is what it has to do.
    const pid = last.pid!;
    last.pid = undefined;
    process.kill(pid, "SIGUSR2");
    const large = { key: "large", value: "x".repeat(20_000) };
    await calling(cluster, target, (client) =>
      Promise.all(Array.from({ length: 250 }, () => client.call(rpcs.put, large))),
    );
    if (!(await comesTrue(() => !isAlive(pid)))) {
      delays.add("its process stays");
      last.pid = pid;
    }
    await restarts.restart(cluster, last, 0);
  },
};

const secondProcess: Attack = {
  ...BY_OPERATOR,
  name: "second-process",
  what: "a second master with other ports is started on the folder of one that runs",
  async run(arena) {
    const file = configFileOf(arena.target);
    const other = join(dirname(file), "other.yaml");
    const ports = [...(await freePorts(4))];
    writeFileSync(
      other,
      readFileSync(file, "utf8").replace(/(?<=listen: .*:)\d+/g, () => `${ports.pop()}`),
    );
    const second = spawnMaster(arena, arena.target, ACCIDENTS, {}, other);
    await comesTrue(() => second.exitCode !== null, 3 * PATIENCE_MS);
    await stopChild(second, 0);
    const said = readFileSync(join(arena.folder, `${arena.target.name}-replaced.log`), "utf8");
    if (!said.includes("is running already on")) arena.breaches.add("the second master was not kept out");
  },
};

/** Without root there is no other user to be had: then the folder is one that anybody may have written, and the lock is not tried. */
const localUser: Attack = {
  ...BY_OPERATOR,
  name: "local-user",
  what: "another user of the machine fakes a demo for the commands, and goes for the lock of a master that restarts",
  async run({ cluster, folder, restarts, breaches }) {
    const isRoot = process.getuid!() === 0;
    const trap = createServer((socket) => {
      breaches.add("a command came to the faked demo");
      socket.destroy();
    }).listen(0, "127.0.0.1");
    await once(trap, "listening");
    const fake = join(folder, "faked", `${EPHEMERAL_PREFIX}faked`);
    mkdirSync(fake, { recursive: true, mode: 0o700 });
    const endpoints = [`http://127.0.0.1:${(trap.address() as AddressInfo).port}`];
    writeRunning(fake, {
      pid: process.pid,
      controlSocket: "",
      endpoints,
      cacert: null,
      cert: null,
      key: null,
    });
    if (isRoot) chownSync(fake, NOBODY, NOBODY);
    else chmodSync(fake, 0o777);
    // A read, for a demo of whoever runs this may be found instead.
    await runKmmr(dirname(fake), "get", "secret").catch(() => {});
    trap.close();
    const last = cluster.members.at(-1)!;
    await restarts.restart(cluster, last, 0, async () => {
      if (!isRoot) return;
      // From within its folder: those above are this suite's, and keep everybody out.
      const reading = spawn("setpriv", [`--reuid=${NOBODY}`, "cat", LOCK_FILE], { cwd: last.dataDir });
      const [code] = await once(reading, "exit");
      if (code === 0) breaches.add("another user can open the lock");
    });
  },
};

export const MACHINE_ATTACKS: readonly Attack[] = [
  clocksBack,
  clockAhead,
  noQuorum,
  wrongState,
  ownFailure,
  secondProcess,
  localUser,
];
