/** Locks and elections. What is expected was seen with a real etcd 3.7.4. */
import assert from "node:assert/strict";
import { once } from "node:events";
import http2 from "node:http2";
import test, { type TestContext } from "node:test";
import { rangeOf } from "../store/test-kit.ts";
import { type Fixture, KV, LEASE, startGateway, until } from "./testing/fixture.ts";

const LOCK = "/v3lockpb.Lock";
const ELECTION = "/v3electionpb.Election";
const name = Buffer.from("it");

async function lease(client: Fixture["client"], id: string): Promise<string> {
  await client.unary(`${LEASE}/LeaseGrant`, { TTL: "100", ID: id });
  return id;
}

test("a lock is held by one at a time, in the order in which they asked", async (context) => {
  const { client } = await startGateway(context);
  const order: string[] = [];
  const take = async (id: string): Promise<string> => {
    const { key } = await client.unary(`${LOCK}/Lock`, { name, lease: await lease(client, id) });
    order.push(id);
    return key;
  };
  const first = await take("1");
  assert.equal(first, "it/1");
  const second = take("2");
  await until(() => false, 50).catch(() => {});
  const third = take("3");
  await until(() => false, 50).catch(() => {});
  assert.deepEqual(order, ["1"]);
  assert.equal((await client.unary(`${LOCK}/Lock`, { name, lease: "1" })).key, first);
  await client.unary(`${LOCK}/Unlock`, { key: first });
  await client.unary(`${LOCK}/Unlock`, { key: await second });
  await third;
  assert.deepEqual(order, ["1", "2", "3"]);
});

test("who goes away while waiting, or whose lease ends, keeps nobody waiting", async (context) => {
  const { client, backend } = await startGateway(context);
  const { key } = await client.unary(`${LOCK}/Lock`, { name, lease: await lease(client, "1") });
  const impatient = client.failure(
    `${LOCK}/Lock`,
    { name, lease: await lease(client, "2") },
    { timeoutMs: 100 },
  );
  const expired = client.failure(`${LOCK}/Lock`, { name, lease: await lease(client, "3") });
  assert.equal((await impatient).code, 4);
  const keys = (): string[] => backend.store.range(rangeOf("\0", "\0")).kvs.map((kv) => kv.key);
  await until(() => !keys().includes("it/2") && keys().includes("it/3"));
  await client.unary(`${LEASE}/LeaseRevoke`, { ID: "3" });
  await client.unary(`${LOCK}/Unlock`, { key });
  assert.deepEqual(await expired, { code: 2, details: "mutex: session is expired" });
  assert.deepEqual(keys(), []);
});

test("one candidate leads, the next one after it, and whoever observes hears of each", async (context) => {
  const { client } = await startGateway(context);
  const fail = (method: string, request: object) => client.failure(`${ELECTION}/${method}`, request);
  assert.deepEqual(await fail("Leader", { name }), { code: 2, details: "election: no leader" });
  const observed = client.serverStream(`${ELECTION}/Observe`, { name });
  const a = await client.unary(`${ELECTION}/Campaign`, { name, value: "a", lease: await lease(client, "1") });
  assert.equal((await observed.next()).kv.value, "a");
  const b = client.unary(`${ELECTION}/Campaign`, { name, value: "b", lease: await lease(client, "2") });
  const leader = { ...a.leader, name, key: Buffer.from(a.leader.key, "latin1") };
  await client.unary(`${ELECTION}/Proclaim`, { leader, value: "a2" });
  assert.equal((await observed.next()).kv.value, "a2");
  assert.equal((await client.unary(`${ELECTION}/Leader`, { name })).kv.value, "a2");
  await client.unary(`${ELECTION}/Resign`, { leader });
  assert.equal((await b).leader.rev, (await client.unary(`${ELECTION}/Leader`, { name })).kv.create_revision);
  assert.equal((await observed.next()).kv.value, "b");
  const notLeader = { code: 2, details: "election: not leader" };
  assert.deepEqual(await fail("Proclaim", { leader, value: "c" }), notLeader);
  assert.deepEqual(await fail("Resign", {}), { code: 2, details: '"leader" field must be provided' });
});

test("a leader who proclaims without naming a lease does not lead for ever", async (context) => {
  const { client } = await startGateway(context);
  const { leader } = await client.unary(`${ELECTION}/Campaign`, { name, lease: await lease(client, "1") });
  await client.unary(`${ELECTION}/Proclaim`, { leader: { key: leader.key, rev: leader.rev }, value: "b" });
  const { kv } = await client.unary(`${ELECTION}/Leader`, { name });
  assert.equal((await client.unary(`${LEASE}/LeaseTimeToLive`, { ID: kv.lease })).grantedTTL, "60");
});

test("a lease below zero has the key that etcd's clients make of it", async (context) => {
  const { client } = await startGateway(context);
  const { key } = await client.unary(`${LOCK}/Lock`, { name, lease: await lease(client, "-26") });
  assert.equal(key, "it/-1a");
});

async function start(context: TestContext) {
  const fixture = await startGateway(context);
  const { client, backend } = fixture;
  for (const id of ["1", "2", "3"]) await lease(client, id);
  const lock = async (lease: string, timeoutMs?: number): Promise<string> =>
    (await client.unary(`${LOCK}/Lock`, { name, lease }, timeoutMs === undefined ? {} : { timeoutMs })).key;
  const keys = (): string[] => backend.store.range(rangeOf("\0", "\0")).kvs.map((kv) => kv.key);
  return { ...fixture, lock, keys };
}

test("a place that was lost and taken anew does not give the lock to who had it first", async (context) => {
  const { client, lock, keys } = await start(context);
  const held = await lock("1");
  const lost = lock("2").then(
    (key) => key,
    (error: { details: string }) => error.details,
  );
  await until(() => keys().includes("it/2"));
  await client.unary(`${LEASE}/LeaseRevoke`, { ID: "2" });
  await lease(client, "2");
  const third = lock("3");
  await until(() => keys().includes("it/3"));
  const second = lock("2");
  await until(() => keys().includes("it/2"));
  await client.unary(`${LOCK}/Unlock`, { key: held });
  assert.equal(await third, "it/3");
  assert.equal(await lost, "mutex: session is expired");
  await new Promise((resolve) => setTimeout(resolve, 50));
  assert.deepEqual(keys(), ["it/2", "it/3"]);
  await client.unary(`${LOCK}/Unlock`, { key: "it/3" });
  assert.equal(await second, "it/2");
});

for (const [gone, left] of [
  ["1", "2"],
  ["2", "1"],
] as const) {
  test(`of two places that one transaction has made, the one that is left gets the lock: ${left}`, async (context) => {
    const { client, backend, lock } = await start(context);
    const success = ["1", "2"].map((id) => ({ request_put: { key: `it/${id}`, lease: id } }));
    await client.unary(`${KV}/Txn`, { success });
    const { revision } = backend.store;
    const lost = lock(gone).catch((error: { details: string }) => error.details);
    const won = lock(left);
    await until(() => backend.store.revision === revision + 2);
    await until(() => false, 100).catch(() => {});
    await client.unary(`${LEASE}/LeaseRevoke`, { ID: gone });
    assert.equal(await won, `it/${left}`);
    await client.unary(`${LOCK}/Unlock`, { key: `it/${left}` });
    assert.equal(await lost, "mutex: session is expired");
  });
}

test("who goes away while it is looked who is first keeps nobody waiting", async (context) => {
  const { client, lock, keys, backend, gateway } = await start(context);
  const held = await lock("1");
  // The look waits; the call ends before it is answered.
  let late: (() => void) | undefined;
  const fence = backend.fence.bind(backend);
  backend.fence = (done) => {
    if (keys().includes("it/2")) late = () => fence(done);
    else fence(done);
  };
  await assert.rejects(lock("2", 300));
  await until(() => late !== undefined && keys().includes("it/2"));
  backend.fence = fence;
  late!();
  await until(() => !keys().includes("it/2"));
  assert.match(await gateway.registry.metrics(), /^etcd_debugging_mvcc_watcher_total 0$/m);
  await client.unary(`${LOCK}/Unlock`, { key: held });
});

test("who asks again gets the lock, and does not lose it to the end of the first call", async (context) => {
  const { client, lock, keys, backend } = await start(context);
  const held = await lock("1");
  const first = lock("2", 300);
  await until(() => keys().includes("it/2"));
  const submit = backend.submit.bind(backend);
  // What the first call leaves to do comes behind the second one.
  const late: (() => void)[] = [];
  let isSecond = false;
  backend.submit = (operation, done) => {
    if (isSecond) submit(operation, done);
    else late.push(() => submit(operation, done));
  };
  await assert.rejects(first);
  await until(() => late.length > 0);
  isSecond = true;
  await client.unary(`${KV}/DeleteRange`, { key: held });
  assert.equal(await lock("2"), "it/2");
  for (const go of late) go();
  await new Promise((resolve) => setTimeout(resolve, 100));
  assert.deepEqual(keys(), ["it/2"]);
});

test("who asks again and fails keeps the lock that it has, and leaves the queue in which it waits", async (context) => {
  const { lock, keys, backend } = await start(context);
  await lock("1");
  lock("2").catch(() => {});
  await until(() => keys().includes("it/2"));
  await new Promise((resolve) => setTimeout(resolve, 50));
  // Each call has its place taken over, fails at the look behind that, and looks again to leave.
  let fences = 0;
  backend.fence = (done) => done(++fences % 3 === 2 ? "timeout" : undefined);
  await assert.rejects(lock("1"));
  assert.deepEqual(keys(), ["it/1", "it/2"]);
  await assert.rejects(lock("2"));
  assert.deepEqual(keys(), ["it/1"]);
});

test("who observes and does not read is told no more until it does", async (context) => {
  const { client, port, gateway } = await startGateway(context);
  const { leader } = await client.unary(`${ELECTION}/Campaign`, { name, lease: await lease(client, "1") });
  const session = http2.connect(`http://127.0.0.1:${port}`);
  context.after(() => session.destroy());
  const observed = session.request({ ":method": "POST", ":path": "/v3/election/observe" });
  observed.end(JSON.stringify({ name: name.toString("base64") }));
  await once(observed, "response");
  const key = Buffer.from(leader.key, "latin1");
  const proclaim = (value: string) =>
    client.unary(`${ELECTION}/Proclaim`, { leader: { ...leader, name, key }, value });
  for (let i = 0; i < 20; i++) await proclaim("v".repeat(1_000_000));
  await proclaim("last");
  const [, heldBytes] = /^kmmr_gateway_client_memory_bytes (\d+)$/m.exec(await gateway.registry.metrics())!;
  assert.ok(Number(heldBytes) < 5_000_000, heldBytes);
  let told = "";
  observed.setEncoding("latin1").on("data", (part: string) => (told = told.slice(-1_000) + part));
  await until(() => told.includes(Buffer.from("last").toString("base64")), 60_000);
});
