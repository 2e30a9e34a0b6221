import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type ServerHttp2Stream } from "node:http2";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { promisify } from "node:util";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import * as fc from "fast-check";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { encodeFrame } from "../grpc/protobuf/message-type.ts";
import { EtcdClient } from "./etcd-client.ts";
import { HeldBytes } from "./held-bytes.ts";

setFlagsFromString("--expose-gc");
const collect = runInNewContext("gc") as () => void;

function keptBytes(): number {
  collect();
  collect();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

test("an answer that comes byte by byte takes little more memory than its size", async (context) => {
  const version = "0123456789".repeat(5_000);
  const answer = encodeFrame(rpcs.status.response, { version });
  let grownBytes = Number.NaN;
  const server = createServer().on("stream", async (stream: ServerHttp2Stream) => {
    const write = promisify(stream.write.bind(stream)) as (bytes: Buffer) => Promise<void>;
    stream.resume().respond({ "grpc-status": 0 });
    const beforeBytes = keptBytes();
    for (let at = 0; at < answer.length; at++) await write(answer.subarray(at, at + 1));
    grownBytes = keptBytes() - beforeBytes;
    stream.end();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const client = new EtcdClient(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, {}, 60_000);
  context.after(() => {
    client.close();
    server.close();
  });
  assert.equal((await client.status()).version, version);
  assert.ok(grownBytes < 3 * 2 ** 20, `${grownBytes} bytes`);
});

test("it holds what came and was not dropped, and what it gave before stays as it was", async () => {
  await fc.assert(
    fc.property(fc.array(fc.tuple(fc.uint8Array(), fc.nat())), (steps) => {
      const held = new HeldBytes();
      const given: [Buffer, number[]][] = [];
      let expected: number[] = [];
      for (const [piece, share] of steps) {
        held.add(Buffer.from(piece));
        expected = [...expected, ...piece];
        given.push([held.bytes, expected]);
        const dropped = share % (expected.length + 1);
        held.drop(dropped);
        expected = expected.slice(dropped);
      }
      for (const [bytes, then] of given) assert.deepEqual([...bytes], then);
    }),
  );
});

test("what is held is not copied anew for each piece", (context) => {
  const { mock } = context.mock.method(Buffer, "concat");
  const held = new HeldBytes();
  for (let i = 0; i < 4096; i++) held.add(Buffer.of(i));
  assert.equal(mock.callCount(), 12);
});
