/** The certificate of a checkpoint's decision may be the only one in the log for many instances: a start must not lose it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeLogEntry, encodeLogEntry } from "../consensus/log-records.ts";
import { decodeMessage, encodeMessage } from "../consensus/messages.ts";
import { DEFAULT_OPTIONS } from "../consensus/options.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { assertGoesOn } from "./testing/going-on.ts";
import { sayDecided } from "./testing/say-decided.ts";

const LIAR = 2;
const LATE = 3;
/** So that each certifying instance has a checkpoint. */
const VALUE = "x".repeat(550_000);

/** Its ACCEPTs, which come into the logs unchecked, are false. A true DECIDED takes their place before anybody looks. */
function spoilLogs(cluster: TestCluster): void {
  cluster.alter = (from, _, bytes) => {
    const message = from === LIAR ? decodeMessage(bytes) : undefined;
    if (message?.type !== "accept") return undefined;
    return [encodeMessage({ ...message, signature: new Uint8Array(64) })];
  };
  sayDecided(cluster, LIAR);
}

/** Gives how many states the late master has taken. */
function returnAfterRestarts(whileDown: (node: TestCluster["nodes"][number]) => void): number {
  const cluster = new TestCluster(4, DEFAULT_OPTIONS);
  cluster.run(300);
  cluster.kill(LATE);
  spoilLogs(cluster);
  for (let i = 0; i < 100; i++) {
    const id = cluster.submit(LIAR, put("key", VALUE));
    for (let ms = 0; ms < 3_000 && !cluster.results.has(id); ms += 10) cluster.run(10);
  }
  cluster.run(500);
  cluster.drop = (from) => from === LIAR;
  for (const member of [0, 1]) {
    cluster.kill(member);
    whileDown(cluster.nodes[member]!);
    cluster.start(member);
    cluster.run(2_000);
  }
  cluster.start(LATE);
  assertGoesOn(cluster, 0);
  assert.ok(cluster.nodes[LATE]!.replica.serving);
  return cluster.traces.filter(({ event }) => event.kind === "transfer" && event.phase === "done").length;
}

test("masters that have restarted hand out what lies far behind their newest checkpoint", () => {
  assert.equal(
    returnAfterRestarts(() => {}),
    0,
  );
});

test("those that have decisions, and no certificate near them, offer their checkpoint", () => {
  const transfers = returnAfterRestarts((node) => {
    node.log = node.log.map(({ sequence, record }) => {
      const entry = decodeLogEntry(record);
      const isOld = entry.type === "state" && (entry.decision?.cid ?? 0) < 96;
      return { sequence, record: isOld ? encodeLogEntry({ ...entry, decision: undefined }).slice() : record };
    });
  });
  assert.equal(transfers, 1);
});
