import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage } from "../consensus/messages.ts";
import { decodeRequest, encodeRequest } from "./state-requests.ts";
import { TestCluster } from "./testing/cluster.ts";
import { overwriteKeys } from "./testing/writes.ts";

const [SERVER, MODEST, GREEDY] = [0, 2, 3];
const CHUNKS = 40;

test("requests for a state are answered in order, few in a turn, and one peer's do not wait for another's", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 4 });
  cluster.run(50);
  overwriteKeys(cluster, CHUNKS + 8, 64);
  cluster.run(200);
  const { cid } = cluster.nodes[SERVER]!.replica.store.checkpoint()!;
  const answers: { readonly to: number; readonly atMs: number; readonly request: unknown }[] = [];
  cluster.alter = (_from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (message.type === "stateReply" && message.reply.length > 0)
      answers.push({ to, atMs: cluster.now, request: decodeRequest(message.request) });
    return undefined;
  };
  const asked = Array.from(
    { length: 500 },
    (_, i) => ({ type: "chunkPart", chunk: i % CHUNKS, offsetBytes: 0 }) as const,
  );
  for (const each of asked)
    cluster.send(GREEDY, SERVER, { type: "stateRequest", cid, request: encodeRequest(each) });
  cluster.send(MODEST, SERVER, { type: "stateRequest", cid, request: encodeRequest(asked[0]!) });
  cluster.run(100);
  const atOnce = answers.filter(({ atMs }) => atMs === answers[0]!.atMs);
  assert.ok(atOnce.length < CHUNKS / 2, `${atOnce.length} in one turn`);
  assert.ok(atOnce.some(({ to }) => to === MODEST));
  const toGreedy = answers.filter(({ to }) => to === GREEDY).map(({ request }) => request);
  assert.deepEqual(toGreedy, asked.slice(0, 96));
});
