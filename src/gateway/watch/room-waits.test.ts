import assert from "node:assert/strict";
import test from "node:test";
import { Lane, Turns } from "../../grpc/turns.ts";
import { startGateway, until, WATCH } from "../testing/fixture.ts";
import { CatchUp, type CatchUpOptions } from "./catch-up.ts";
import { type RoomWaiter, RoomWaits, STREAMS_AT_ONCE } from "./room-waits.ts";
import { WatchHub } from "./watch-hub.ts";
import type { WatchStream } from "./watch-stream.ts";
import type { Watcher } from "./watcher.ts";

test("streams that wait for room are looked at in turns, until they have it or are closed", async () => {
  const waits = new RoomWaits(new Turns(), new Lane());
  let [inTurn, most] = [0, 0];
  const waiters = Array.from({ length: 4 * STREAMS_AT_ONCE }, () => ({
    looks: 0,
    lookForRoom(this: RoomWaiter & { looks: number }): boolean {
      if (inTurn++ === 0) setImmediate(() => (inTurn = 0));
      most = Math.max(most, inTurn);
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 0.1);
      // As a stream that goes on, and at once has no room again.
      if (++this.looks === 2) waits.add(this);
      return this.looks === 1;
    },
  }));
  for (const waiter of waiters) waits.add(waiter);
  const closed = waiters.pop()!;
  waits.forget(closed);
  await until(() => waiters.every(({ looks }) => looks === 3), 30_000);
  assert.equal(closed.looks, 0);
  assert.ok(most <= 3 * STREAMS_AT_ONCE, `${most} in one turn`);
});

test("the door's look after watchers that are behind does not walk all streams", async (context) => {
  const { client } = await startGateway(context);
  const stream = client.duplex(WATCH);
  stream.send({ create_request: { key: "a" } });
  await stream.next();
  const walked = context.mock.method(CatchUp.prototype, "goOn").mock;
  const looks = context.mock.method(WatchHub.prototype, "goOn").mock;
  await until(() => looks.callCount() >= 2);
  assert.equal(walked.callCount(), 0);
});

test("a client's busy connections do not put that walk off: it keeps the streams that are closed meanwhile", async () => {
  const [turns, client] = [new Turns(), {}];
  const catchUp = new CatchUp({ turns, client } as CatchUpOptions);
  catchUp.add({ stream: { behind: new Set(), isOver: true } } as unknown as Watcher, 1);
  let busy = 0;
  const work = (): false => {
    busy++;
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1);
    return false;
  };
  for (let i = 0; i < 200; i++) turns.run(new Lane(client), work);
  let busyBefore = Number.POSITIVE_INFINITY;
  const stream = {
    get blocked() {
      busyBefore = busy;
      return true;
    },
  };
  catchUp.goOnWithAll(new Set([stream as WatchStream]));
  await until(() => busy === 200 && busyBefore <= 200, 30_000);
  assert.ok(busyBefore < 50, `behind ${busyBefore} others`);
});
