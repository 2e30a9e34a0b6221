/** Real masters that get new disks, one after the other. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { EtcdClient } from "../client/etcd-client.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { ended, kmmr, startDemo, tlsOf } from "./testing/demo.ts";

test("all four masters lose their disks in turn: each votes again without an operator, and no key is lost", async (context) => {
  const parent = mkdtempSync(join(tmpdir(), "kmmr-lost-disks-"));
  const folder = join(parent, "demo");
  const { child, line } = await startDemo("--data-dir", folder);
  const clients = line.endpoints.map((endpoint) => new EtcdClient(endpoint, tlsOf(line), 30_000));
  context.after(async () => {
    for (const client of clients) client.close();
    child.kill("SIGTERM");
    await ended(child);
    rmSync(parent, { recursive: true });
  });
  // The first leader comes last, so that the third one needs a leader change.
  for (const at of [3, 2, 1, 0]) {
    const [{ name, dataDir }, client] = [line.masters[at]!, clients[at]!];
    await client.call(rpcs.put, { key: `key/${at}`, value: "v" });
    assert.equal((await kmmr("demo", "kill", name, "--data-dir", folder)).code, 0);
    rmSync(dataDir, { recursive: true });
    const started = await kmmr("demo", "start", name, "--data-dir", folder);
    assert.equal(started.code, 0, started.stderr);
    const deadlineMs = performance.now() + 60_000;
    for (let isWell = false; !isWell; await delay(100)) {
      const errors = await client.status().then(
        (status) => status.errors,
        (error) => [String(error)],
      );
      isWell = errors.length === 0;
      assert.ok(isWell || performance.now() < deadlineMs, `${name}: ${errors}`);
    }
  }
  const { kvs = [] } = await clients[0]!.call(rpcs.range, { key: "key/", range_end: "key0" });
  assert.equal(kvs.length, 4);
});
