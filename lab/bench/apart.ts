/** A put when the members are apart, and each has its client beside it, as an API server is. */
import { readFileSync, writeFileSync } from "node:fs";
import { parseDocument } from "yaml";
import { freePorts } from "../../src/cli/free-ports.ts";
import { readTlsFiles } from "../../src/cli/tls-files.ts";
import { EtcdClient } from "../../src/client/etcd-client.ts";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { type ClusterMember, configFileOf } from "../clusters/cluster.ts";
import { GOAL_SIZES } from "./cases.ts";
import { type Contestant, PATIENCE_MS } from "./contestant.ts";
import { FEW_KEYS, figuresOf, type Run, withPair } from "./pair.ts";
import { Relay } from "./relay.ts";
import { formatMs } from "./report.ts";
import { parseWorkload } from "./workload.ts";

/** If it is asked for. */
export async function measureApart(run: Run): Promise<void> {
  const { cases, roundTripMs } = run.options;
  if (!cases.has("apart")) return;
  const relay = new Relay(roundTripMs);
  try {
    await withPair(run, async (pair) => {
      await pair.each((contestant) => moveApart(contestant, relay));
      await pair.load(FEW_KEYS);
      await pair.warm(parseWorkload("put-4"));
      const rounds = await pair.rounds({ ...parseWorkload("put-1"), name: "put-1, apart" });
      run.findings.push({
        name: "apart",
        ...figuresOf(rounds, (one) => one.latency.meanMs),
        note: `a round trip took ${formatMs(await relay.pingMs())} ms`,
        doubt:
          roundTripMs === GOAL_SIZES.roundTripMs ? undefined : `the goal is for ${GOAL_SIZES.roundTripMs} ms`,
      });
    });
  } finally {
    await relay.close();
  }
}

/** Puts the relay before every member's peer port. All start again, so that no direct link is left. */
async function moveApart(contestant: Contestant, relay: Relay): Promise<void> {
  const { cluster } = contestant;
  const move = cluster.name === "etcd" ? advertiseRelay : listenBehindRelay;
  // While all members still hold theirs.
  const ports = await freePorts(cluster.members.length);
  for (const [index, member] of cluster.members.entries())
    await move(contestant, member, relay, ports[index]!);
  if (cluster.name === "etcd") {
    await contestant.untilServing();
    for (const { name } of cluster.members) await contestant.end(name, "SIGKILL");
  }
  await Promise.all(cluster.members.map(({ name }) => cluster.restart(name)));
  await contestant.untilServing();
}

const peerPortOf = ({ peerUrl }: ClusterMember) => Number(new URL(peerUrl!).port);

/** An etcd member stays where it listens, and tells the others another address. */
async function advertiseRelay(
  { cluster }: Contestant,
  member: ClusterMember,
  relay: Relay,
  port: number,
): Promise<void> {
  await relay.add(port, peerPortOf(member));
  const client = new EtcdClient(member.clientUrl, readTlsFiles(cluster.tls ?? {}), PATIENCE_MS);
  try {
    const { memberId } = await client.status();
    await client.call(rpcs.memberUpdate, { ID: memberId, peerURLs: [`https://127.0.0.1:${port}`] });
  } finally {
    client.close();
  }
}

/** A master's address is in the genesis: it ends, leaves that to the relay, and will listen elsewhere. */
async function listenBehindRelay(
  contestant: Contestant,
  member: ClusterMember,
  relay: Relay,
  port: number,
): Promise<void> {
  await contestant.end(member.name, "SIGKILL");
  await relay.add(peerPortOf(member), port);
  const path = configFileOf(member);
  const config = parseDocument(readFileSync(path, "utf8"));
  config.setIn(["peer", "listen"], `127.0.0.1:${port}`);
  writeFileSync(path, config.toString());
}
