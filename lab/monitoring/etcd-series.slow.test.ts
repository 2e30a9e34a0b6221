import assert from "node:assert/strict";
import test from "node:test";
import { EtcdClient } from "../../src/client/etcd-client.ts";
import { temporaryFolder } from "../clusters/processes.ts";
import { startCluster } from "../clusters/start.ts";
import { ETCD_SERIES } from "./etcd-series.ts";
import { work } from "./faults.ts";

test("a master has every series and label that etcd's newest mixin reads", async (context) => {
  const cluster = await startCluster("kmmr", { members: 4, clientTls: false, folder: temporaryFolder() });
  context.after(() => cluster.stop());
  const { clientUrl } = cluster.members[0]!;
  const client = new EtcdClient(clientUrl, {}, 10_000);
  await work(client);
  client.close();
  const lines = (await (await fetch(`${clientUrl}/metrics`)).text()).split("\n");
  const missing = ETCD_SERIES.filter((series) => {
    const [name, ...labels] = series.split(/[{,}]/).filter((part) => part !== "");
    const patterns = [`^${name}[{ ]`, ...labels.map((label) => `[{,]${label.replace('~".+"', '"[^"]')}`)];
    return !lines.some((line) => patterns.every((pattern) => new RegExp(pattern).test(line)));
  });
  assert.deepEqual(missing, []);
});
