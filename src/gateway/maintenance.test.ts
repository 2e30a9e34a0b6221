import assert from "node:assert/strict";
import test from "node:test";
import type { Message } from "./testing/client.ts";
import { KV, startGateway } from "./testing/fixture.ts";
import { put, putAll, remove } from "./testing/watching.ts";

const MAINTENANCE = "/etcdserverpb.Maintenance";
const VALUE = "x".repeat(600);

test("a full store is freed in the order of the runbooks: compact, defragment, disarm", async (context) => {
  const { client } = await startGateway(context, { quotaBytes: 8_192 });
  const fill = async (): Promise<Message> => {
    for (;;) await client.unary(`${KV}/Put`, { key: "a", value: VALUE });
  };
  await assert.rejects(fill(), { details: "etcdserver: mvcc: database space exceeded" });
  const alarms = async (request: Message): Promise<number> =>
    (await client.unary(`${MAINTENANCE}/Alarm`, request)).alarms.length;
  const [none, noSpace, corrupt] = [0, 1, 2];
  const [get, activate, deactivate] = [0, 1, 2];
  assert.deepEqual(
    await Promise.all([none, noSpace, corrupt].map((alarm) => alarms({ action: get, alarm }))),
    [1, 1, 0],
  );
  assert.equal(await alarms({ action: deactivate, alarm: none }), 0);
  // Nothing is better yet.
  const early = await client.failure(`${MAINTENANCE}/Alarm`, { action: deactivate, alarm: noSpace });
  assert.equal(early.code, 9);
  assert.match(early.details, /^etcdserver: the space is still used up: delete keys/);

  const { header } = await client.unary(`${MAINTENANCE}/Status`);
  await client.unary(`${KV}/Compact`, { revision: header.revision, physical: true });
  await client.unary(`${MAINTENANCE}/Defragment`);
  assert.equal(await alarms({ action: deactivate, alarm: noSpace }), 0);
  await client.unary(`${KV}/Put`, { key: "a", value: VALUE });

  for (const action of [activate, 7]) {
    const { code } = await client.failure(`${MAINTENANCE}/Alarm`, { action, alarm: noSpace });
    assert.equal(code, action === activate ? 9 : 3);
  }
});

test("a client that raises an alarm is told why it cannot, and stops no write", async (context) => {
  const { client, backend } = await startGateway(context);
  const [activate, noSpace, corrupt] = [1, 1, 2];
  for (const alarm of [noSpace, corrupt]) {
    for (const memberID of ["0", `${backend.memberId}`]) {
      await assert.rejects(client.unary(`${MAINTENANCE}/Alarm`, { action: activate, alarm, memberID }), {
        code: 9,
        details: "etcdserver: alarms are raised by what the masters store, not by clients",
      });
      assert.deepEqual((await client.unary(`${MAINTENANCE}/Alarm`)).alarms, []);
      await client.unary(`${KV}/Put`, { key: "a", value: VALUE });
    }
  }
});

test("the sizes that alerts hold against the quota reach it when puts are refused, and fall with a compaction", async (context) => {
  const quotaBytes = 8_192;
  const { backend, gateway } = await startGateway(context, { quotaBytes });
  const partsOfQuota = async (): Promise<number[]> => {
    const lines = (await gateway.registry.metrics()).matchAll(/^etcd_mvcc_db_total_size\w+ (\d+)$/gm);
    return [...lines].map(([, bytes]) => Math.floor(Number(bytes) / quotaBytes));
  };
  while (backend.store.alarms().length === 0) {
    assert.deepEqual(await partsOfQuota(), [0, 0]);
    put(backend, "a", VALUE);
  }
  assert.deepEqual(await partsOfQuota(), [1, 1]);
  backend.execute({ type: "compact", revision: backend.store.revision });
  assert.deepEqual(await partsOfQuota(), [0, 0]);
});

test("a full store shows in /health, unless that alarm is left out, and in the errors of Status", async (context) => {
  const { backend, client, port } = await startGateway(context, { quotaBytes: 8_192 });
  const health = async (query = ""): Promise<unknown> => {
    const response = await fetch(`http://127.0.0.1:${port}/health${query}`);
    return [response.status, await response.json()];
  };
  const errors = async (): Promise<string[]> => (await client.unary(`${MAINTENANCE}/Status`)).errors;
  const well = [200, { health: "true", reason: "" }];
  while (backend.store.alarms().length === 0) put(backend, "a", VALUE);
  for (const query of ["", "?serializable=true", "?exclude=CORRUPT"])
    assert.deepEqual(await health(query), [503, { health: "false", reason: "ALARM NOSPACE" }], query);
  assert.deepEqual(await health("?exclude=NOSPACE"), well);
  assert.deepEqual(await errors(), [`memberID:${backend.memberId} alarm:NOSPACE`]);
  backend.execute({ type: "compact", revision: backend.store.revision });
  assert.deepEqual([await health(), await errors()], [well, []]);
});

test("what there is no way to do says so, with what to do instead", async (context) => {
  const { client } = await startGateway(context);
  for (const [rpc, words] of [
    ["MoveLeader", /bad leader transferee/],
    ["Downgrade", /take a snapshot/],
  ] as const) {
    const { code, details } = await client.failure(`${MAINTENANCE}/${rpc}`, {});
    assert.equal(code, 9);
    assert.match(details, words);
  }
});

test("the hash of the keys is that of etcd, and follows from the state alone", async (context) => {
  const { client, backend } = await startGateway(context);
  const hashAt = async (revision = 0): Promise<Message> =>
    client.unary(`${MAINTENANCE}/HashKV`, { revision });
  const seen: unknown[] = [];
  const note = async (revision?: number): Promise<void> => {
    const { header, hash, compact_revision, hash_revision } = await hashAt(revision);
    seen.push([Number(header.revision), hash, Number(compact_revision), Number(hash_revision)]);
  };
  await note();
  put(backend, "a", "1");
  put(backend, "b", "2");
  put(backend, "a", "3");
  remove(backend, "b");
  await note();
  await note(3);
  backend.execute({ type: "compact", revision: 4 });
  await note();
  putAll(backend, ["b", "c"], Buffer.from("4"));
  remove(backend, "a");
  await note();
  await note(5);
  remove(backend, "b");
  remove(backend, "c");
  await note();
  // What an etcd 3.7.4 answered to the same.
  assert.deepEqual(seen, [
    [1, 1084519789, -1, 1],
    [5, 1125682900, -1, 5],
    [5, 1827592406, -1, 3],
    [5, 1468967122, 4, 5],
    [7, 4249433782, 4, 7],
    [7, 1468967122, 4, 5],
    [9, 3181124366, 4, 9],
  ]);
});

test("compactions do not overtake a hash or a snapshot, and where checkpoints do that too, it is said", async (context) => {
  const { backend, client } = await startGateway(context);
  const { store } = backend;
  for (const key of "abcabd") put(backend, key, "1");
  remove(backend, "c");
  backend.execute({ type: "compact", revision: 5 });
  const hash = async () => {
    const { header: _, ...said } = await client.unary(`${MAINTENANCE}/HashKV`);
    return said;
  };
  const snapshot = () => client.serverStream(`${MAINTENANCE}/Snapshot`, {}).next();
  let [isCalm, checkpoint] = [true, 0];
  const overtaken = <Begun>(begun: Begun): Begun => {
    if (isCalm) return begun;
    put(backend, "a", "2");
    remove(backend, "b");
    backend.execute({ type: "compact", revision: store.revision });
    if (checkpoint > 0) store.captureCheckpoint(checkpoint++, new Uint8Array(0));
    while (store.work(10_000));
    return begun;
  };
  const [hashed, fixed] = [store.hashedHistory.bind(store), store.fixHistory.bind(store)];
  context.mock.method(store, "hashedHistory", (...asked: Parameters<typeof hashed>) =>
    overtaken(hashed(...asked)),
  );
  context.mock.method(store, "fixHistory", () => overtaken(fixed()));
  for (const ask of [hash, async () => (await snapshot()).blob]) {
    isCalm = true;
    const expected = await ask();
    isCalm = false;
    assert.deepEqual(await ask(), expected);
  }
  checkpoint = 1;
  const said = { code: 10, details: /one compaction after the other/ };
  await assert.rejects(hash(), said);
  await assert.rejects(snapshot(), said);
});
