import assert from "node:assert/strict";
import { test } from "node:test";
import { EtcdClient } from "../client/etcd-client.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { FrameType } from "../grpc/http2/constants.ts";
import { RawClient } from "../grpc/testing/raw-client.ts";
import { ended, startDemo } from "./testing/demo.ts";

test("a demo begins with those of etcd's settings that it is given", async (context) => {
  const settings = [
    "quota=8MiB",
    "max-txn-ops=200",
    "limits.maxRequestBytes=5000",
    "limits.keepAliveIntervalMs=1000",
  ];
  const { child, line } = await startDemo(
    "--ephemeral",
    "--client-tls=off",
    ...settings.map((one) => `--set=${one}`),
  );
  const endpoint = line.endpoints.at(-1)!;
  const client = new EtcdClient(endpoint, {}, 10_000);
  const silent = new RawClient(Number(new URL(endpoint).port));
  context.after(async () => {
    client.close();
    silent.socket.destroy();
    child.stdin!.end();
    await ended(child);
  });
  silent.begin();
  assert.equal((await client.call(rpcs.status, {})).dbSizeQuota, 8 * 2 ** 20);
  const txn = (length: number) =>
    client.call(rpcs.txn, { success: Array.from({ length }, (_, i) => ({ request_put: { key: `${i}` } })) });
  await txn(200);
  await assert.rejects(txn(201), /too many operations/);
  const put = (sizeBytes: number) => client.call(rpcs.put, { key: "a", value: "v".repeat(sizeBytes) });
  await put(4_900);
  await assert.rejects(put(5_000), /request is too large/);
  await assert.rejects(put(600_000), /larger than max \(\d+ vs\. 529288\)/);
  await silent.find(({ type }) => type === FrameType.ping, 10_000);
});
