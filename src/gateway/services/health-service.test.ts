import assert from "node:assert/strict";
import test from "node:test";
import type { StreamCall, StreamHandler, StreamMethod } from "../../grpc/server/method.ts";
import { Turns } from "../../grpc/turns.ts";
import { startGateway, until } from "../testing/fixture.ts";
import type { ServiceContext } from "./context.ts";
import { HealthService } from "./health-service.ts";

const HEALTH = "/grpc.health.v1.Health";

test("the list of health has the whole server, and nothing else", async (context) => {
  const { client, backend } = await startGateway(context);
  assert.deepEqual(await client.unary(`${HEALTH}/List`), { statuses: { "": { status: "SERVING" } } });
  backend.reason = "noLeader";
  assert.deepEqual(await client.unary(`${HEALTH}/List`), { statuses: { "": { status: "NOT_SERVING" } } });
});

test("a service that is a number is passed over, as by etcd", async (context) => {
  const { client } = await startGateway(context);
  assert.equal((await client.raw(`${HEALTH}/Check`, Buffer.from("0805", "hex"))).toString("hex"), "0801");
});

/** The service alone, which counts how often it asks the backend and how often it looks at a call. */
function watched() {
  const state = { isReady: true, asked: 0, looked: 0 };
  const unready = () => {
    state.asked++;
    return state.isReady ? undefined : "noLeader";
  };
  const turns = new Turns();
  const service = new HealthService({ backend: { unready } } as unknown as ServiceContext, turns);
  const { open } = service.methods.find(({ path }) => path === `${HEALTH}/Watch`) as StreamMethod;
  const watch = (client: object) => {
    const own = { told: [] as number[], bufferedBytes: 0 };
    const nothing = () => {};
    const handler: StreamHandler = open({
      ...{ client, expectRequest: nothing, noteRequest: nothing, keep: nothing, count: nothing },
      write: (frame: Buffer) => own.told.push(frame.at(-1)!),
      get bufferedBytes() {
        state.looked++;
        return own.bufferedBytes;
      },
    } as unknown as StreamCall);
    handler.message(Buffer.alloc(0));
    handler.halfClose();
    return Object.assign(own, { handler });
  };
  return { state, turns, service, watch };
}

test("a tick asks for the status once, and only a change is told, in the turns of each client", async (context) => {
  const { state, turns, service, watch } = watched();
  const clients = [{}, {}];
  const watches = Array.from({ length: 100 }, (_, i) => watch(clients[i % 2]!));
  Object.assign(state, { asked: 0, looked: 0 });
  service.tick();
  assert.deepEqual([state.asked, state.looked], [1, 0]);
  const { mock } = context.mock.method(turns, "run");
  state.isReady = false;
  service.tick();
  await until(() => watches.every(({ told }) => told.join() === "1,2"));
  assert.equal(state.asked, 2);
  assert.deepEqual(
    mock.calls.map((call) => clients.indexOf(call.arguments[0].client)),
    [0, 1],
  );
});

test("no watch of health is left with an old status", async (context) => {
  const { state, turns, service, watch } = watched();
  const client = {};
  const [first, unread] = [watch(client), watch(client)];
  // One begins while the status is another one than at both ticks around it.
  state.isReady = false;
  const between = watch(client);
  state.isReady = true;
  service.tick();
  await until(() => between.told.join() === "2,1");
  // The status changes again while the client waits for its turn, and one of its watches is not read.
  context.mock.method(turns, "run", turns.add);
  unread.bufferedBytes = 1;
  for (const isReady of [false, true, false]) {
    state.isReady = isReady;
    service.tick();
  }
  await until(() => first.told.at(-1) === 2);
  assert.deepEqual(unread.told, [1]);
  unread.bufferedBytes = 0;
  unread.handler.drain();
  assert.deepEqual(unread.told, [1, 2]);
});
