/** The library with three doors and one master that does with its connection what it likes. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { constants, createServer, type IncomingHttpHeaders, type ServerHttp2Stream } from "node:http2";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { REQUEST_NAME_HEADER } from "../gateway/request-name.ts";
import { startGateway, until } from "../gateway/testing/fixture.ts";
import { AllMasters } from "./all-masters.ts";

type Lie = (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => void;

/** `heard` has the place of each master whose answer has come. */
async function start(context: TestContext, lie: Lie) {
  const liar = createServer({ maxSessionMemory: 1_000 }).listen(0, "127.0.0.1");
  liar.on("stream", (stream: ServerHttp2Stream, headers) => {
    stream.on("error", () => {}).resume();
    lie(stream, headers);
  });
  await once(liar, "listening");
  const correct = await Promise.all(Array.from({ length: 3 }, () => startGateway(context)));
  const endpoints = [liar.address() as AddressInfo, ...correct].map(({ port }) => `http://127.0.0.1:${port}`);
  const heard: number[] = [];
  const answered = (place: number) => void heard.push(place);
  const client = new AllMasters({ endpoints, tls: {}, callTimeoutMs: 60_000, answered });
  context.after(() => {
    client.close();
    liar.close();
  });
  return { client, heard, backends: correct.map(({ backend }) => backend) };
}

function answer(stream: ServerHttp2Stream, frame: Buffer): void {
  stream.respond({ "content-type": "application/grpc" }, { waitForTrailers: true });
  stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" }));
  stream.end(frame);
}

test("the name of a request tells a master nothing of the next one, which it could have done beforehand", async (context) => {
  const ids: string[] = [];
  const { client } = await start(context, (_, headers) => {
    ids.push(String(headers[REQUEST_NAME_HEADER]).split(".")[0]!);
  });
  await client.ask({});
  await client.ask({});
  await until(() => ids.length === 2);
  assert.notEqual(ids[0], ids[1]);
});

test("a master that pushes a stream and breaks it does not end the client's process", async (context) => {
  let mayPush: boolean | undefined;
  const { client } = await start(context, (stream) => {
    mayPush = stream.pushAllowed;
    if (!mayPush) return;
    stream.pushStream({ ":path": "/" }, (_, pushed) => {
      pushed.on("error", () => {});
      setTimeout(() => pushed.close(constants.NGHTTP2_INTERNAL_ERROR), 20);
    });
  });
  await client.ask({});
  await until(() => mayPush !== undefined);
  await sleep(100);
  assert.equal(mayPush, false);
});

test("millions of parts in one master's answer are not read", async (context) => {
  // Each two bytes are an empty response.
  const frame = Buffer.concat([Buffer.of(0, 0, 0xf0, 0, 0), Buffer.alloc(0xf00000, Buffer.of(0x1a, 0))]);
  const { client, heard } = await start(context, (stream) => answer(stream, frame));
  let longestMs = 0;
  let beforeMs = performance.now();
  const clock = setInterval(() => {
    longestMs = Math.max(longestMs, performance.now() - beforeMs);
    beforeMs = performance.now();
  }, 5);
  context.after(() => clearInterval(clock));
  await client.ask({});
  await until(() => heard.includes(0), 60_000);
  await sleep(20);
  assert.ok(longestMs < 700, `the client stood for ${longestMs} ms`);
});

test("a read whose answer a liar has made the others lose is asked anew, a write is not", async (context) => {
  const { client, backends } = await start(context, (stream) => answer(stream, Buffer.alloc(5)));
  const loseNext = (): void => {
    for (const backend of backends) {
      context.mock.method(backend, "submit", lose, { times: 1 });
    }
  };
  const lose = (_: unknown, done: (result: "answerGone") => void) => queueMicrotask(() => done("answerGone"));
  loseNext();
  const { header } = await client.ask({ success: [{ request_range: { key: "a" } }] });
  assert.equal(header?.revision, 1);
  await until(() => backends.every(({ broadcasts }) => broadcasts.length === 1));
  loseNext();
  const write = { failure: [{ request_put: { key: "a" } }] };
  await assert.rejects(client.ask(write), { mayBeDone: true });
  for (const { broadcasts } of backends) assert.equal(broadcasts.length, 1);
});
