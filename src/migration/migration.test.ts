import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { EtcdClient } from "../client/etcd-client.ts";
import { prepare } from "../node/test-recovery.test.ts";
import { migrate } from "./migration.ts";
import { OldEtcd } from "./old-etcd.ts";

test("a migration that is killed leaves no snapshot of etcd", async (context) => {
  const { recovered, own, dataDir } = await prepare(context);
  const blob = readFileSync(join(recovered, "state.db"), "latin1");
  context.mock.method(OldEtcd.prototype, "refuseMaster", async () => {});
  context.mock.method(OldEtcd.prototype, "state", async () => ({ version: "3.7.0", revision: 2 }));
  context.mock.method(EtcdClient.prototype, "stream", async (...[, , take]: ((part: object) => void)[]) =>
    take!({ blob }),
  );
  const seen = new Set<string>();
  const migrating = migrate({
    ...{ endpoints: ["http://127.0.0.1:1"], tls: {}, timeoutMs: 1_000, warn: () => {} },
    configFiles: [join(own, "kmmr.yaml")],
    // What a kill at this step would leave.
    progress: () => {
      for (const name of readdirSync(dataDir)) seen.add(name);
    },
    following: () => assert.fail("it follows"),
  });
  await assert.rejects(migrating, /it follows/);
  assert.deepEqual([...seen].sort(), ["lock", "state-restoring"]);
});
