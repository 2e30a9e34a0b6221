import assert from "node:assert/strict";
import test from "node:test";
import { EtcdClient } from "../client/etcd-client.ts";
import { OldEtcd } from "./old-etcd.ts";

test("a permission that grants nothing, which a restore leaves out, is no change of roles", async (context) => {
  const permission = { type: 0, key: "a", rangeEnd: "b" } as const;
  const perm = [
    { key: "a", range_end: "b" },
    { key: "d", range_end: "c" },
  ];
  // The answer to each call of an etcd 3.4, which takes such a range.
  context.mock.method(EtcdClient.prototype, "call", async () => ({
    header: { cluster_id: 1n },
    roles: ["r"],
    perm,
  }));
  const etcd = new OldEtcd("http://127.0.0.1:1", {}, 1_000);
  context.after(() => etcd.close());
  const has = (...permissions: (typeof permission)[]) =>
    etcd.hasAuth({ isEnabled: false, users: [], roles: [{ name: "r", permissions }] });
  assert.equal(await has(permission), true);
  assert.equal(await has(), false);
});
