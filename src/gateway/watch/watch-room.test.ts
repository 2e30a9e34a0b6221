import assert from "node:assert/strict";
import test from "node:test";
import { ConnectionMemory } from "../../grpc/memory.ts";
import { startGateway } from "../testing/fixture.ts";
import { create, put } from "../testing/watching.ts";

test("watchers of long keys are refused before others' events would wait for them", async (context) => {
  const { client, backend } = await startGateway(context, { limits: { clientMemorySizeBytesMax: 64 << 20 } });
  const stream = client.duplex("/etcdserverpb.Watch/Watch");
  const refusalOf = async (key: string): Promise<string> => {
    stream.send({ create_request: { key } });
    return (await stream.next()).cancel_reason;
  };
  const refusals = [];
  for (let i = 0; i < 40; i++) refusals.push(await refusalOf(`${i}`.padEnd(250_000)));
  assert.deepEqual([refusals[9], refusals[39]], ["", "etcdserver: too many requests"]);
  assert.equal(await refusalOf("rights"), "");
  put(backend, "rights", "r".repeat(5_000));
  assert.equal((await stream.next()).events.length, 1);
});

test("a watcher that is behind gets the revisions for which there is room, and does not wait for room for all", async (context) => {
  const { client, backend } = await startGateway(context);
  context.mock.method(
    ConnectionMemory.prototype,
    "canTakeEvents",
    function (this: ConnectionMemory, sizeBytes: number) {
      return this.sizeBytes + sizeBytes < 1 << 20;
    },
  );
  // As on a slow machine: each event takes a step of its own, and what is encoded counts for the connection meanwhile.
  const now = performance.now.bind(performance);
  let aheadMs = 0;
  context.mock.method(performance, "now", () => now() + (aheadMs += 2));
  for (let i = 0; i < 20; i++) put(backend, "rights", "r".repeat(250_000));
  const watch = create(client, { key: "rights", start_revision: 2 });
  const revisions: number[] = [];
  while (revisions.length < 20)
    for (const { kv } of (await watch.next()).events) revisions.push(Number(kv.mod_revision));
  assert.deepEqual(
    revisions,
    Array.from({ length: 20 }, (_, i) => i + 2),
  );
});
