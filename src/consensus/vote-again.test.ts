/** One member alone has decided an instance and cannot prove it. The next leader needs its WRITE, and proposes the one before again, too. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { FIRST_RULES } from "../node/genesis.ts";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import { assertGoesOn } from "../replica/testing/going-on.ts";
import { decodeMessage, encodeMessage } from "./messages.ts";
import { DEFAULT_OPTIONS } from "./options.ts";

const [LIAR, WRITER, AHEAD] = [0, 1, 3];
const CORRECT = [1, 2, 3];

/** The leader gives its logged WRITE to one member alone and hands over. From then on it only sends heartbeats. */
function writeAfterHandOver(saysBehind: boolean): { tookMs: number; regency: number } {
  const cluster = new TestCluster(4, DEFAULT_OPTIONS, [], undefined, FIRST_RULES);
  cluster.run(300);
  assertGoesOn(cluster, WRITER);
  const { lastDecided } = cluster.nodes[WRITER]!.replica;
  cluster.alter = (from, to, bytes) => {
    if (from !== LIAR) return undefined;
    const message = decodeMessage(bytes);
    if (message.type === "heartbeat")
      return [encodeMessage({ ...message, decided: saysBehind ? 0 : lastDecided }).slice()];
    const isFirstTurn = "regency" in message && message.regency === 1;
    return isFirstTurn && (message.type === "propose" || (message.type === "write" && to === AHEAD))
      ? undefined
      : [];
  };
  const fromMs = cluster.now;
  const id = cluster.submit(WRITER, put("key", "v"));
  cluster.run(4);
  assert.deepEqual(
    CORRECT.map((member) => cluster.nodes[member]!.replica.lastDecided - lastDecided),
    [0, 0, 1],
  );
  const stop = new Forge(cluster.membership).stop(LIAR, 2, lastDecided);
  for (const member of CORRECT) cluster.send(LIAR, member, encodeMessage(stop).slice());
  while (!cluster.results.has(id) && cluster.now - fromMs < 15_000) cluster.run(10);
  const regencies = cluster.traces.flatMap(({ event }) => (event.kind === "regency" ? [event.regency] : []));
  return { tookMs: cluster.now - fromMs, regency: Math.max(...regencies) };
}

for (const saysBehind of [false, true]) {
  test(`who alone has decided votes again at once, beside a liar that says it is ${saysBehind ? "behind" : "abreast"}`, () => {
    const { tookMs, regency } = writeAfterHandOver(saysBehind);
    assert.ok(regency === 2 && tookMs < 100, `the write took ${tookMs} ms, and regency ${regency}`);
  });
}
