/** Masters that die or lie, with the alerts and panels that must show it. */

import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { EtcdClient } from "../../src/client/etcd-client.ts";
import { faultsTolerated } from "../../src/consensus/membership.ts";
import { kmmrRpcs } from "../../src/gateway/messages/kmmr-api.ts";
import { type ClusterMember, configFileOf } from "../clusters/cluster.ts";
import { runKmmr } from "../clusters/command.ts";
import { spawnLogged, stopChild } from "../clusters/processes.ts";
import { comes, PATIENCE_MS } from "./checks.ts";
import { put, type Scene, work } from "./faults.ts";
import { becomes, grows, rises } from "./moves.ts";

const FLOODER = fileURLToPath(new URL("../attacks/flooder.ts", import.meta.url));
/** etcd's alert wants five failures a second over 15 minutes: 4,500. */
const FAILING_CLIENTS = 12;
const FAILING_PUTS_EACH = 500;
const WAITING_PUTS = 3;

/** What our two panels on the masters show, and etcd's "Up". */
function standing(serving: number, tolerated: number) {
  return {
    board: { "Masters that serve": becomes(serving), "Further faults tolerated": becomes(tolerated) },
    etcdBoard: { has_leader: becomes(serving) },
  };
}

async function failMany({ client: { endpoint } }: Scene): Promise<void> {
  const clients = Array.from({ length: FAILING_CLIENTS }, () => new EtcdClient(endpoint, {}, PATIENCE_MS));
  await Promise.all(
    clients.flatMap((client) => Array.from({ length: FAILING_PUTS_EACH }, () => put(client))),
  );
  for (const client of clients) client.close();
}

/** A process with a dead master's keys asks for decisions without end. The demo's flood costs too little to count as misbehaviour. */
async function keysFlood({ folder, checks }: Scene, about: ClusterMember): Promise<void> {
  const board = {
    "What correct masters do not send, an hour": rises,
    "Messages lost or refused, a second (2)": rises,
  };
  let stop = async (): Promise<void> => {};
  await checks.fault("a master's keys flood", { alerts: ["KmmrMasterMisbehaves"], board, about }, () => {
    const flooder = spawnLogged(join(folder, "flooder.log"), process.execPath, [
      FLOODER,
      configFileOf(about),
      "decisions",
    ]);
    stop = () => stopChild(flooder, PATIENCE_MS);
  });
  await stop();
}

/** First as many as may, then one more, then half of all, which is where etcd sees its quorum gone. All come back. */
export async function mastersDie(scene: Scene): Promise<void> {
  const { cluster, client, checks } = scene;
  const n = cluster.members.length;
  const f = faultsTolerated(n);
  const dying = cluster.members.slice(0, Math.ceil(n / 2)).map(({ name }) => name);
  const kill = (count: number): void => {
    for (const name of dying.slice(0, count)) cluster.kill(name);
  };
  const away = ["KmmrMasterAway", "KmmrNoFaultTolerated", "etcdMembersDown"];
  const fewer = standing(n - f, 0);
  const board = { ...fewer.board, "Messages lost or refused, a second (1)": grows(2) };
  await checks.fault(`all ${n} are up`, standing(n, f), () => {});
  const about = cluster.members[0]!;
  await checks.fault(
    `${f} of ${n} died`,
    { ...fewer, alerts: away, board, about },
    () => kill(f),
    () => work(client),
  );
  // Before the look for quiet: a flooded master may miss a scrape, and so count as down.
  await keysFlood(scene, about);
  checks.report("the others write", await comes(() => put(client)));
  await checks.quiet("the others write", "KmmrNoWrites", "etcdNoLeader", "etcdInsufficientMembers");

  const isHalf = dying.length === f + 1;
  const none = standing(0, 0);
  const signs = {
    alerts: [
      "KmmrNoWrites",
      "etcdNoLeader",
      "etcdHighNumberOfFailedGRPCRequests",
      "etcdHighNumberOfFailedProposals",
      ...(isHalf ? ["etcdInsufficientMembers"] : []),
    ],
    etcdBoard: { ...none.etcdBoard, "rate(grpc_server_handled_total": grows(2), proposals_failed: grows(2) },
    board: { ...none.board, "Requests that failed, a second": rises },
  };
  await checks.fault(`${f + 1} of ${n} died`, signs, () => {
    kill(f + 1);
    return failMany(scene);
  });
  await checks.fault("no write waits", { etcdBoard: { proposals_pending: becomes(0) } }, () => {});
  await checks.fault("writes wait", { etcdBoard: { proposals_pending: becomes(WAITING_PUTS) } }, () => {
    for (let count = 0; count < WAITING_PUTS; count++) void put(client);
  });
  await checks.panelsShow("no quorum");
  if (!isHalf) {
    await checks.quiet(`no quorum with ${n - f - 1} of ${n} up, and yet`, "etcdInsufficientMembers");
    const alerts = ["etcdInsufficientMembers"];
    await checks.fault(`${dying.length} of ${n} died`, { alerts }, () => kill(dying.length));
  }
  const restarted = cluster.members.at(-1)!;
  await checks.fault(
    "a master starts without a quorum",
    { alerts: ["KmmrMasterNotServing"], about: restarted },
    () => {
      cluster.kill(restarted.name);
      return cluster.restart(restarted.name);
    },
  );
  await checks.fault("they are back", standing(n, f), () =>
    Promise.all(dying.map((name) => cluster.restart(name))),
  );
  await checks.quiet(
    "they are back",
    "KmmrMasterAway",
    "KmmrNoWrites",
    "etcdNoLeader",
    "etcdInsufficientMembers",
  );
}

/** The liar is shut out afterwards. */
export async function masterLies({ cluster, folder, client, checks }: Scene): Promise<void> {
  const about = cluster.members[1]!;
  const lie = (...how: string[]) => runKmmr(folder, "demo", "lie", about.name, ...how);
  // States are signed at checkpoints, and a quiet cluster makes none by itself.
  const sign = async (): Promise<void> => void (await client.call(kmmrRpcs.signState, {}).catch(() => {}));
  await checks.fault(
    "a master signs a false state",
    { alerts: ["KmmrMasterDissented"], about },
    () => lie("false-state"),
    sign,
  );
  await checks.quiet("that convicts nobody", "KmmrMasterCaught");
  const board = {
    "Caught lying": becomes(1),
    "Further faults tolerated": becomes(faultsTolerated(cluster.members.length) - 1),
  };
  await checks.fault("a master lies", { alerts: ["KmmrMasterCaught"], board, about }, () => lie());
}
