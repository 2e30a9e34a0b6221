/** Clients at work, for the panels that show no fault but how much there is to do. */
import { setTimeout as sleep } from "node:timers/promises";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { put, type Scene } from "./faults.ts";
import { becomes, grows } from "./moves.ts";

/** The shortest that Grafana takes: four scrapes. Over five minutes, any rate of so young a cluster rises by itself. */
const RATE_SECONDS = 4;
const WATCHERS = 10;
/** Not as many as watchers, so that one kind of stream is not taken for the other. */
const LEASE_STREAMS = 3;
const LEASE_SECONDS = 600;
const PUTS_IN_A_ROW = 50;
const READERS = 32;
const LARGE = { key: "large", value: "x".repeat(2 ** 20) };

/** What etcd's panel of open streams shows. */
function streams(ofWatches: number, ofLeases: number) {
  return { "etcdserverpb.Watch": becomes(ofWatches), "etcdserverpb.Lease": becomes(ofLeases) };
}

/** After a rest, one master gets watchers, streams that keep a lease, small writes and large reads. */
export async function load({ cluster, client, checks }: Scene): Promise<void> {
  const board = {
    "Requests a second": grows(2),
    "Instances decided a second, and those in two steps (1)": grows(2),
    "Instances decided a second, and those in two steps (2)": grows(2),
    "Sent to other masters": grows(2),
    "Sent to clients": grows(2),
    Processor: grows(1.5),
    Memory: grows(1.05),
    Watchers: becomes(WATCHERS),
  };
  const etcdBoard = {
    ...streams(WATCHERS, LEASE_STREAMS),
    "rate(grpc_server_started_total": grows(2),
    client_grpc_received_bytes: grows(2),
    client_grpc_sent_bytes: grows(2),
    peer_received_bytes: grows(2),
    peer_sent_bytes: grows(2),
    proposals_committed: grows(2),
    proposals_applied: grows(2),
    resident_memory: grows(1.05),
  };
  const { ID } = await client.call(rpcs.leaseGrant, { TTL: LEASE_SECONDS });
  const ending = new AbortController();
  const watch = () =>
    client.follow(rpcs.watch, { create_request: { key: "unwritten" } }, ending.signal).next();
  const keep = () => client.follow(rpcs.leaseKeepAlive, { ID: ID! }, ending.signal).next();
  const begin = () =>
    Promise.all([
      client.call(rpcs.put, LARGE),
      ...Array.from({ length: WATCHERS }, watch),
      ...Array.from({ length: LEASE_STREAMS }, keep),
    ]);
  const goOn = async (): Promise<void> => {
    for (let count = 0; count < PUTS_IN_A_ROW; count++) await put(client);
    await Promise.allSettled(
      Array.from({ length: READERS }, () => client.call(rpcs.range, { key: LARGE.key })),
    );
  };
  await sleep(RATE_SECONDS * 1000);
  await checks.fault(
    "clients work",
    { board, etcdBoard, about: cluster.members.at(-1)!, rateSeconds: RATE_SECONDS },
    begin,
    goOn,
  );
  await checks.fault("clients leave", { etcdBoard: streams(0, 0) }, () => ending.abort());
}
