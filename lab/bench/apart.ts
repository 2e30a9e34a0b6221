/** A put when the members are apart, and each has its client beside it, as an API server is. */
import { readFileSync, writeFileSync } from "node:fs";
import { parseDocument } from "yaml";
import { freePorts } from "../../src/cli/free-ports.ts";
import { configFileOf } from "../clusters/cluster.ts";
import { GOAL_SIZES } from "./cases.ts";
import type { Contestant } from "./contestant.ts";
import { FEW_KEYS, figuresOf, type Run, withPair } from "./pair.ts";
import { Relay } from "./relay.ts";
import { formatMs } from "./report.ts";
import { parseWorkload } from "./workload.ts";

/** If it is asked for. */
export async function measureApart(run: Run): Promise<void> {
  const { cases, roundTripMs, isBare } = run.options;
  if (!cases.has("apart")) return;
  const relay = new Relay(roundTripMs);
  try {
    await withPair(
      run,
      async (pair) => {
        if (!isBare) await pair.each((contestant) => moveMastersApart(contestant, relay));
        await pair.load(FEW_KEYS);
        await pair.warm(parseWorkload("put-4"));
        const rounds = await pair.rounds({ ...parseWorkload("put-1"), name: "put-1, apart" });
        run.findings.push({
          name: "apart",
          ...figuresOf(rounds, (one) => one.latency.meanMs),
          note: `a round trip took ${formatMs(await relay.pingMs())} ms`,
          doubt:
            roundTripMs === GOAL_SIZES.roundTripMs
              ? undefined
              : `the goal is for ${GOAL_SIZES.roundTripMs} ms`,
        });
      },
      { etcd: { relay }, kmmr: isBare ? { relay } : {} },
    );
  } finally {
    await relay.close();
  }
}

/**
 * A master's address is in the genesis: it ends, leaves that to the relay, and starts again elsewhere. etcd is behind the relay
 * from its first start: told of new addresses later, and restarted, it answered sooner than the distance allows.
 */
async function moveMastersApart(contestant: Contestant, relay: Relay): Promise<void> {
  const { cluster } = contestant;
  if (cluster.name !== "kmmr") return;
  // While all members still hold theirs.
  const ports = await freePorts(cluster.members.length);
  for (const [index, member] of cluster.members.entries()) {
    await contestant.end(member.name, "SIGKILL");
    await relay.add(Number(new URL(member.peerUrl!).port), ports[index]!);
    const path = configFileOf(member);
    const config = parseDocument(readFileSync(path, "utf8"));
    config.setIn(["peer", "listen"], `127.0.0.1:${ports[index]}`);
    writeFileSync(path, config.toString());
  }
  await Promise.all(cluster.members.map(({ name }) => cluster.restart(name)));
  await contestant.untilServing();
}
