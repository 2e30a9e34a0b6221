/** Clients at work, for the panels that show no fault but how much there is to do. */
import { setTimeout as sleep } from "node:timers/promises";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { put, type Scene } from "./faults.ts";
import { becomes, grows } from "./moves.ts";

/** The shortest that Grafana takes: four scrapes. Over five minutes, any rate of so young a cluster rises by itself. */
const RATE_SECONDS = 4;
const WATCHERS = 10;
const PUTS_IN_A_ROW = 50;
const READERS = 32;
const LARGE = { key: "large", value: "x".repeat(2 ** 20) };

/** After a rest, one master gets watchers, small writes and large reads. */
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
  const ending = new AbortController();
  const watch = () =>
    client.follow(rpcs.watch, { create_request: { key: "unwritten" } }, ending.signal).next();
  const begin = () => Promise.all([client.call(rpcs.put, LARGE), ...Array.from({ length: WATCHERS }, watch)]);
  const goOn = async (): Promise<void> => {
    for (let count = 0; count < PUTS_IN_A_ROW; count++) await put(client);
    await Promise.allSettled(
      Array.from({ length: READERS }, () => client.call(rpcs.range, { key: LARGE.key })),
    );
  };
  await sleep(RATE_SECONDS * 1000);
  await checks.fault(
    "clients work",
    { board, about: cluster.members.at(-1)!, rateSeconds: RATE_SECONDS },
    begin,
    goOn,
  );
  ending.abort();
}
