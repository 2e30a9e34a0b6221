import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http2";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { promisify } from "node:util";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { encodeFrame } from "../grpc/protobuf/message-type.ts";
import { EtcdClient } from "./etcd-client.ts";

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
  const server = createServer().on("stream", async (stream) => {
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
