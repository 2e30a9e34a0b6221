/** etcd's own command against real masters. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { EtcdClient } from "../client/etcd-client.ts";
import { etcdBinaries, etcdMissingHint } from "./etcd-binaries.ts";
import { startDemo, tlsOf } from "./testing/demo.ts";

const { etcdctl } = etcdBinaries();
const skip = etcdctl === undefined && etcdMissingHint;

test("etcdctl move-leader makes the named master lead; only operators ask", { skip }, async () => {
  const { child, line } = await startDemo("--ephemeral");
  const client = new EtcdClient(line.endpoints[0]!, tlsOf(line), 30_000);
  try {
    const ids = (await client.members()).map(({ id }) => id);
    /** To the one whose turn is last. On a busy machine leaders may change by themselves meanwhile. */
    const move = async (cert: string, key: string, expected: RegExp) => {
      for (let tries = 1; ; tries++) {
        const target = ids.at(ids.indexOf((await client.status()).leaderId) - 1)!;
        const to = [
          "--endpoints",
          line.endpoints.join(),
          "--cacert",
          line.cacert!,
          "--cert",
          cert,
          "--key",
          key,
        ];
        const { stdout, stderr } = spawnSync(etcdctl!, [...to, "move-leader", target.toString(16)], {
          encoding: "utf8",
        });
        if (expected.test(stdout + stderr)) return (await client.status()).leaderId === target;
        assert.ok(tries < 5, stdout + stderr);
      }
    };
    const apiserver = join(dirname(line.masters[0]!.dataDir), "apiserver-client");
    assert.equal(await move(`${apiserver}.crt`, `${apiserver}.key`, /only an operator's certificate/), false);
    assert.equal(await move(line.cert!, line.key!, /Leadership transferred/), true);
  } finally {
    client.close();
    child.stdin!.end();
    await once(child, "close");
  }
});
