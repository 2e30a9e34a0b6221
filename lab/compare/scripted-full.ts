/** A store that is filled until it refuses, what it answers then, and the way out. */
import type { Message } from "./message.ts";
import type { CallName } from "./rpcs.ts";
import { DONE, refused, type Steps, type Store } from "./scripted-pair.ts";

export const QUOTA_BYTES: number = 4 * 2 ** 20;
const FILLING = "x".repeat(2 ** 18);
/** Twice what the quota holds. */
const PUTS_MAX = (2 * QUOTA_BYTES) / FILLING.length;
const NO_SPACE = refused("RESOURCE_EXHAUSTED", "etcdserver: mvcc: database space exceeded");
const PUT = { request_put: { key: "new", value: "1" } };
const READ = { request_range: { key: "kept" } };
const ALARM = { get: 0, deactivate: 2, noSpace: 1 };

export async function fullStore(steps: Steps): Promise<void> {
  await steps.both(async (store) => {
    for (const ID of [1n, 2n]) await store.must("leaseGrant", { ID, TTL: 600 });
    for (const key of ["kept", "first", "second"]) await store.must("put", { key, value: "1" });
    await store.must("put", { key: "leased", lease: 2n });
    await store.must("lock", { name: "held", lease: 1n });
    const spares = Array.from({ length: PUTS_MAX }, (_, i) => ({ request_put: { key: `spare/${i}` } }));
    await store.must("txn", { success: spares });
  });
  await steps.same("puts until one is refused", fill, NO_SPACE);
  await levelRevisions(steps);
  await whileFull(steps);
  await wayOut(steps);
}

async function fill(store: Store): Promise<unknown> {
  for (let i = 0; i < PUTS_MAX; i++) {
    const answer = await store.ask("put", { key: `spare/filling/${i}`, value: FILLING });
    if (!answer.ok) return answer;
    // etcd goes by the size of its file, and writes that before a hash.
    await store.must("hash", {});
  }
  return "never refused";
}

/** Each counts its room in its own way, so one took more puts: the other catches up by deletes. */
async function levelRevisions(steps: Steps): Promise<void> {
  const revisionOf = async (store: Store) => Number((await store.header()).revision);
  const newest = Math.max(...Object.values(await steps.both(revisionOf)));
  await steps.both(async (store) => {
    const behind = newest - (await revisionOf(store));
    for (let i = 0; i < behind; i++) await store.must("deleteRange", { key: `spare/${i}` });
  });
}

async function whileFull(steps: Steps): Promise<void> {
  const txn = (name: string, request: Message, expected: object) =>
    steps.call(`txn that ${name}`, "txn", request, expected);
  await steps.call("put", "put", PUT.request_put, NO_SPACE);
  await txn("puts", { success: [PUT] }, NO_SPACE);
  await txn("puts in a nested one", { success: [{ request_txn: { success: [PUT] } }] }, NO_SPACE);
  await txn("puts in the branch not taken", { success: [READ], failure: [PUT] }, NO_SPACE);
  await txn("only reads", { success: [READ] }, DONE);
  await txn("only deletes", { success: [{ request_delete_range: { key: "first", prev_kv: true } }] }, DONE);
  await steps.call("range", "range", { key: "kept" }, DONE);
  await steps.call("delete", "deleteRange", { key: "second", prev_kv: true }, DONE);
  await steps.call("lease grant", "leaseGrant", { ID: 3n, TTL: 600 }, NO_SPACE);
  await wrongBesides(steps);
  await steps.call("keep-alive", "leaseKeepAlive", { ID: 1n }, { message: { TTL: 600 } });
  await steps.call("revoke", "leaseRevoke", { ID: 2n }, DONE);
  await steps.call("compact that frees nothing", "compact", { revision: 2, physical: true }, DONE);
  await steps.call("lock", "lock", { name: "lock", lease: 1n }, { ok: false });
  await steps.call("campaign", "campaign", { name: "election", lease: 1n }, { ok: false });
  await steps.call("unlock", "unlock", { key: "held/1" }, DONE);
  await steps.call("role add", "roleAdd", { name: "while-full" }, DONE);
  await steps.call("grpc.health", "healthCheck", {}, DONE);
  await steps.same("alarms and Status's errors", alarms, RAISED);
  await steps.same("/health", page("/health"), { status: 503 });
  for (const path of ["/health?exclude=NOSPACE", "/readyz", "/livez"]) {
    await steps.same(path, page(path), { status: 200 });
  }
}

/** Requests that would be refused with room, too. */
async function wrongBesides(steps: Steps): Promise<void> {
  const put = { key: "new", lease: 9n };
  const noLease = refused("NOT_FOUND", "etcdserver: requested lease not found");
  const taken = refused("FAILED_PRECONDITION", "etcdserver: lease already exists");
  const cases: [CallName, Message, unknown][] = [
    ["put", put, noLease],
    ["txn", { success: [{ request_put: put }] }, noLease],
    ["leaseGrant", { ID: 1n, TTL: 600 }, taken],
  ];
  for (const [rpc, request, kmmr] of cases) {
    const ask = (store: Store) => store.ask(rpc, request);
    await steps.differs(`${rpc} with a wrong lease`, "When the store is full", ask, { etcd: NO_SPACE, kmmr });
  }
}

/** In the order of the runbooks. */
async function wayOut(steps: Steps): Promise<void> {
  await steps.same("delete the filling", deleteFilling, DONE);
  await steps.call("put after the delete", "put", PUT.request_put, NO_SPACE);
  const { revision } = await steps.pair.etcd.header();
  await steps.call("compact", "compact", { revision, physical: true }, DONE);
  await steps.differs("alarms after the compaction", "When the store is full", alarms, GONE_BY_ITSELF);
  await steps.call("defragment", "defragment", {}, DONE);
  await steps.differs("alarms after defragmenting", "Calls, Alarm", alarms, GONE_BY_ITSELF);
  // Each answers with the alarms that it took away.
  await steps.differs("disarm", "Calls, Alarm", disarm, { etcd: RAISED.alarms, kmmr: [] });
  await steps.same("alarms after disarming", alarms, NONE);
  await steps.same("/health with room", page("/health"), { status: 200 });
  await steps.call("put with room", "put", PUT.request_put, DONE);
  await steps.call("lease grant with room", "leaseGrant", { ID: 3n, TTL: 600 }, DONE);
  await steps.call("lock with room", "lock", { name: "lock", lease: 3n }, DONE);
  await steps.call("nothing that was refused is there", "range", { key: "\0", range_end: "\0" }, DONE);
}

const RAISED = {
  alarms: [{ memberID: "own", alarm: ALARM.noSpace }],
  errors: ["memberID:own alarm:NOSPACE"],
};
const NONE = { alarms: [], errors: [] };
const GONE_BY_ITSELF = { etcd: RAISED, kmmr: NONE };

async function alarms(store: Store): Promise<unknown> {
  const { header, errors = [] } = await store.must("status", {});
  const own = String((header as Message).member_id);
  return {
    alarms: await alarmCall(store, { action: ALARM.get }),
    // Go's protobuf puts one space or two between fields, by a hash of the program.
    errors: (errors as string[]).map((text) => text.replace(own, "own").replace("  ", " ")),
  };
}

async function disarm(store: Store): Promise<unknown> {
  const { member_id: memberID } = await store.header();
  return alarmCall(store, { action: ALARM.deactivate, memberID, alarm: ALARM.noSpace });
}

async function alarmCall(store: Store, request: Message): Promise<Message[]> {
  const { member_id: own } = await store.header();
  const { alarms = [] } = await store.must("alarm", request);
  return (alarms as Message[]).map((each) => (each.memberID === own ? { ...each, memberID: "own" } : each));
}

/** Without the count, which goes by how many puts each took. */
async function deleteFilling(store: Store): Promise<unknown> {
  const answer = await store.ask("deleteRange", { key: "spare/", range_end: "spare0" });
  return answer.ok ? { ok: true, header: answer.message.header } : answer;
}

function page(path: string): (store: Store) => Promise<unknown> {
  return async ({ url }) => {
    const response = await fetch(`${url}${path}`);
    return {
      status: response.status,
      type: response.headers.get("content-type"),
      text: await response.text(),
    };
  };
}
