/** Masters that die or lie, with the alerts and panels that must show it. */

import { EtcdClient } from "../../src/client/etcd-client.ts";
import { faultsTolerated } from "../../src/consensus/membership.ts";
import { kmmrRpcs } from "../../src/gateway/messages/kmmr-api.ts";
import { runKmmr } from "../clusters/command.ts";
import { comes, PATIENCE_MS } from "./checks.ts";
import { put, type Scene } from "./faults.ts";

/** etcd's alert wants five failures a second over 15 minutes: 4,500. */
const FAILING_CLIENTS = 12;
const FAILING_PUTS_EACH = 500;

async function failMany({ client: { endpoint } }: Scene): Promise<void> {
  const clients = Array.from({ length: FAILING_CLIENTS }, () => new EtcdClient(endpoint, {}, PATIENCE_MS));
  await Promise.all(
    clients.flatMap((client) => Array.from({ length: FAILING_PUTS_EACH }, () => put(client))),
  );
  for (const client of clients) client.close();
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
  await checks.fault(`${f} of ${n} died`, { alerts: away }, () => kill(f));
  checks.report("the others write", await comes(() => put(client)));
  await checks.quiet("the others write", "KmmrNoWrites", "etcdNoLeader", "etcdInsufficientMembers");

  const isHalf = dying.length === f + 1;
  const signs = {
    alerts: [
      "KmmrNoWrites",
      "etcdNoLeader",
      "etcdHighNumberOfFailedGRPCRequests",
      "etcdHighNumberOfFailedProposals",
      ...(isHalf ? ["etcdInsufficientMembers"] : []),
    ],
    panels: ['grpc_code!="OK"', "grpc_code=~", "proposals_failed"],
  };
  await checks.fault(`${f + 1} of ${n} died`, signs, () => {
    kill(f + 1);
    return failMany(scene);
  });
  await checks.panelsShow("no quorum");
  if (!isHalf) {
    await checks.quiet(`no quorum with ${n - f - 1} of ${n} up, and yet`, "etcdInsufficientMembers");
    const alerts = ["etcdInsufficientMembers"];
    await checks.fault(`${dying.length} of ${n} died`, { alerts }, () => kill(dying.length));
  }
  await Promise.all(dying.map((name) => cluster.restart(name)));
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
  const lie = (...how: string[]) => runKmmr(folder, "demo", "lie", cluster.members[1]!.name, ...how);
  // States are signed at checkpoints, and a quiet cluster makes none by itself.
  const sign = async (): Promise<void> => void (await client.call(kmmrRpcs.signState, {}).catch(() => {}));
  await checks.fault(
    "a master signs a false state",
    { alerts: ["KmmrMasterDissented"] },
    () => lie("false-state"),
    sign,
  );
  await checks.quiet("that convicts nobody", "KmmrMasterCaught");
  await checks.fault("a master lies", { alerts: ["KmmrMasterCaught"] }, () => lie());
}
