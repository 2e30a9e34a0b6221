/** How much is read of a client that floods, and that an honest one is never kept waiting. */
import assert from "node:assert/strict";
import { once } from "node:events";
import test, { type TestContext } from "node:test";
import { until } from "../../gateway/testing/fixture.ts";
import {
  frameBytes,
  RawClient,
  requestFrame,
  settingsFrame,
  startRawServer,
  u32,
} from "../testing/raw-client.ts";
import { Turns } from "../turns.ts";
import { ErrorCode, Flag, FrameType } from "./constants.ts";
import { encodeHeaders } from "./hpack.ts";
import { Waste } from "./waste.ts";

const OK = encodeHeaders([[":status", "200"]]);
const PING = frameBytes(FrameType.ping, 0, 0, Buffer.alloc(8));
const FLOOD_SIZE_BYTES = 1 << 20;
/** A few reads of a socket. */
const READ_SIZE_BYTES_MAX = 300_000;

const resetFrame = (id: number) => frameBytes(FrameType.rstStream, 0, id, u32(ErrorCode.cancel));
const dataFrame = (id: number) => frameBytes(FrameType.data, 0, id, Buffer.alloc(5));
const repeated = (frame: Buffer) => Buffer.alloc(FLOOD_SIZE_BYTES - (FLOOD_SIZE_BYTES % frame.length), frame);

/** Frames for each of so many streams. */
function ofStreams(count: number, frames: (id: number) => Buffer[]): Buffer {
  return Buffer.concat(Array.from({ length: count }, (_, i) => frames(2 * i + 1)).flat());
}

/** All connections are of one client, which earns next to nothing with time. Complete requests are answered. */
async function start(context: TestContext) {
  const limits = { waste: new Waste({ burst: 500, perSecond: 0.1 }), resetBurst: 1e6, streamsMax: 1e6 };
  let requests = 0;
  const server = await startRawServer((stream) => {
    requests++;
    stream.events = { data() {}, end: () => stream.end(OK), drained() {}, closed() {} };
  }, limits);
  context.after(() => server.close());
  const connect = async (...frames: Buffer[]) => {
    const client = new RawClient(server.port);
    context.after(() => client.socket.destroy());
    client.begin(...frames);
    await client.find(({ type }) => type === FrameType.settings);
    return { client, socket: server.sockets.at(-1)! };
  };
  /** What is read of a new connection until the server takes no more. */
  const flood = async (bytes: Buffer) => {
    const { socket } = await connect(bytes);
    const isStuck = () => socket.readableLength >= socket.readableHighWaterMark;
    // While its frames only wait for their turn, a second look finds that more was read.
    for (let before = -1, alike = 0; alike < 20; before = socket.bytesRead) {
      await until(() => socket.destroyed || socket.bytesRead >= bytes.length || isStuck());
      await new Promise(setImmediate);
      alike = socket.bytesRead === before ? alike + 1 : 0;
    }
    return socket.bytesRead;
  };
  return { server, connect, flood, requests: () => requests };
}

const FLOODS: Readonly<Record<string, () => Buffer>> = {
  "calls that are reset before they ask anything": () =>
    ofStreams(20_000, (id) => [requestFrame(id, false), resetFrame(id)]),
  "calls with trailers that are none": () =>
    ofStreams(20_000, (id) => [requestFrame(id, false), requestFrame(id, false)]),
  "ends of a stream that is over": () =>
    Buffer.concat([requestFrame(1, true), repeated(frameBytes(FrameType.data, Flag.endStream, 1))]),
  "resets of one stream": () => Buffer.concat([requestFrame(1, false), repeated(resetFrame(1))]),
  settings: () => repeated(settingsFrame()),
  "acknowledgements of settings": () => repeated(frameBytes(FrameType.settings, Flag.ack, 0)),
  "answers to pings": () => repeated(frameBytes(FrameType.ping, Flag.ack, 0, Buffer.alloc(8))),
  "window updates": () => repeated(frameBytes(FrameType.windowUpdate, 0, 0, u32(1))),
  farewells: () => repeated(frameBytes(FrameType.goAway, 0, 0, Buffer.alloc(8))),
  "large unknown frames": () => repeated(frameBytes(0xfa, 0, 0, Buffer.alloc(16_000))),
};

for (const [what, make] of Object.entries(FLOODS)) {
  test(`little is read of a flood of ${what}`, async (context) => {
    const readBytes = await (await start(context)).flood(make());
    assert.ok(readBytes < READ_SIZE_BYTES_MAX, `${readBytes} bytes`);
  });
}

test("what waits in a connection that is left unread counts, also each tiny piece", async (context) => {
  const { server, connect, flood } = await start(context);
  await connect();
  const countedOf = (i: number) =>
    server.connections[i]!.memory.sizeBytes - server.connections[0]!.memory.sizeBytes;
  const readBytes = await flood(repeated(settingsFrame()));
  assert.ok(countedOf(1) >= readBytes - 10_000, `${countedOf(1)} of ${readBytes}`);
  const { client, socket } = await connect(...new Array(200).fill(settingsFrame()));
  client.socket.setNoDelay(true);
  await until(() => socket.isPaused());
  const beforeBytes = countedOf(2);
  for (let i = 1; i <= 20; i++) {
    client.send(Buffer.of(0));
    await until(() => socket.readableLength >= i);
  }
  assert.ok(countedOf(2) - beforeBytes >= 20 * 200);
});

test("a client that connects anew may not flood anew", async (context) => {
  const { flood, requests } = await start(context);
  const bytes = ofStreams(20_000, (id) => [requestFrame(id, false), resetFrame(id)]);
  await flood(bytes);
  const first = requests();
  await flood(bytes);
  assert.ok(first > 500 && requests() - first < 200, `${first}, then ${requests() - first}`);
});

test("little is read behind a breach, and the client is told of it", async (context) => {
  const { connect } = await start(context);
  const { client, socket } = await connect(dataFrame(0), Buffer.alloc(8 * FLOOD_SIZE_BYTES));
  assert.equal(await client.goAwayCode(), ErrorCode.protocolError);
  if (!socket.closed) await once(socket, "close");
  assert.ok(socket.bytesRead < READ_SIZE_BYTES_MAX, `${socket.bytesRead} bytes`);
});

test("calls that are given up, and pings and updates for answers, are read at once beside a flood", async (context) => {
  const { connect, flood } = await start(context);
  await flood(repeated(settingsFrame()));
  const givenUp = await connect(
    ofStreams(5_000, (id) => [requestFrame(id, false), dataFrame(id), resetFrame(id)]),
    PING,
  );
  await givenUp.client.find(({ type }) => type === FrameType.ping);
  // Go's client measures the link with a ping for each answer, where one comes after the other.
  const update = frameBytes(FrameType.windowUpdate, 0, 0, u32(5));
  const { client } = await connect(
    ofStreams(30_000, (id) => [requestFrame(id, true), update, PING, resetFrame(id)]),
  );
  await until(() => client.closed || client.frames.length > 60_000);
  assert.ok(!client.frames.some(({ type }) => type === FrameType.goAway));
});

test("a connection that was left unread goes on where it was", async (context) => {
  const server = await startRawServer(() => {}, { waste: new Waste({ burst: 2_000, perSecond: 10_000 }) });
  context.after(() => server.close());
  const client = new RawClient(server.port);
  context.after(() => client.socket.destroy());
  client.begin(frameBytes(0xfa, 0, 0, Buffer.alloc(16_000)), ...new Array(8_000).fill(PING));
  await until(() => client.frames.filter(({ type }) => type === FrameType.ping).length === 8_000);
  await until(() => server.connections[0]!.memory.sizeBytes === 64 * 1024);
});

test("a connection that is left unread again and again is ended, for its client may be gone", async (context) => {
  const { connect } = await start(context);
  const later = setTimeout;
  context.mock.method(globalThis, "setTimeout", (run: () => void, ms: number) =>
    later(run, ms > 5_000 ? 1 : ms),
  );
  const { client } = await connect(repeated(frameBytes(FrameType.settings, Flag.ack, 0)));
  assert.equal(await client.goAwayCode(), ErrorCode.enhanceYourCalm);
});

test("each client pays for its own waste with time, and never for long", () => {
  const waste = new Waste({ burst: 1_000, perSecond: 1_000 });
  assert.deepEqual([waste.charge("a", 1_000, 0), waste.charge("a", 500, 0)], [0, 500]);
  assert.deepEqual([waste.charge("b", 1_000, 0), waste.charge("a", 500, 1_000)], [0, 0]);
  assert.deepEqual([waste.charge("a", 1e9, 1_000), waste.charge("a", 1_000, 12_000)], [10_000, 0]);
});

for (const how of ["close together", "are ended together for what they hold"]) {
  test(`connections that ${how} are cleared away in turns`, async (context) => {
    let [opened, closed] = [0, 0];
    const server = await startRawServer((stream) => {
      opened++;
      const takeLong = () => {
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
        closed++;
      };
      stream.events = { data() {}, end() {}, drained() {}, closed: takeLong };
    });
    context.after(() => server.close());
    for (let i = 0; i < 20; i++) new RawClient(server.port).begin(requestFrame(1, false));
    await until(() => opened === 20);
    if (how === "close together") for (const socket of server.sockets) socket.destroy();
    else for (const { memory } of server.connections) memory.add(2 ** 31);
    while (closed < 20) {
      const before = closed;
      await new Promise((resolve) => setImmediate(resolve));
      assert.ok(closed - before <= 4, `${closed - before} in one turn`);
    }
  });
}

test("one that is ended for what it holds is cleared away first, also where it has closed and waits for its turn", async (context) => {
  for (const isClosed of [false, true]) {
    const turns = new Turns();
    let events = "";
    const server = await startRawServer(
      (stream) => {
        events = "open";
        const closed = () => {
          events = "closed";
        };
        stream.events = { data() {}, end() {}, drained() {}, closed };
      },
      { turns },
    );
    context.after(() => server.close());
    new RawClient(server.port).begin(requestFrame(1, false));
    await until(() => events === "open");
    // Its turn never comes.
    context.mock.method(turns, "run", () => {});
    if (isClosed) await once(server.sockets[0]!.destroy(), "close");
    server.connections[0]!.memory.add(2 ** 31);
    await until(() => events === "closed");
  }
});
