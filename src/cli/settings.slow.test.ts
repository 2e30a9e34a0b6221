import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { type TestContext, test } from "node:test";
import { EtcdClient } from "../client/etcd-client.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { createIdentityKey } from "../node/pki.ts";
import { EXECUTION_RULES } from "../replica/cluster-state.ts";
import { parseChange } from "./settings.ts";
import { type DemoLine, kmmr, startDemo, tlsOf } from "./testing/demo.ts";

test("changes are read with units and bounds, and what is wrong is said", () => {
  assert.deepEqual(parseChange("quota=8GiB"), { quotaBytes: 8 * 2 ** 30 });
  assert.deepEqual(parseChange("max-txn-ops=256", parseChange("quota=1.5 GiB")), {
    quotaBytes: 1.5 * 2 ** 30,
    maxTxnOps: 256,
  });
  for (const [text, problem] of [
    ["size=1", /no setting.*quota, max-txn-ops/],
    ["quota", /no quota.*8GiB/],
    ["quota=many", /no quota/],
    ["quota=1KiB", /from 1.0 MiB/],
    ["max-txn-ops=1MiB", /no max-txn-ops/],
    ["max-txn-ops=1.5", /no max-txn-ops/],
  ] as const) {
    assert.throws(() => parseChange(text), problem);
  }
  assert.throws(() => parseChange("quota=2GiB", { quotaBytes: 2 ** 30 }), /twice/);
});

/** Fills four masters that have a quota of 1 MiB, and leaves them empty. */
async function followRunbook(context: TestContext, line: DemoLine): Promise<void> {
  const clients = line.endpoints.map((endpoint) => new EtcdClient(endpoint, tlsOf(line), 8_000));
  for (const client of clients) context.after(() => client.close());
  const [m1, m2, m3, m4] = clients as [EtcdClient, EtcdClient, EtcdClient, EtcdClient];
  const put = (client: EtcdClient, sizeBytes = 1) =>
    client.call(rpcs.put, { key: "k", value: "v".repeat(sizeBytes) });
  const alarmsOf = async (client: EtcdClient) =>
    ((await client.call(rpcs.alarm, {})).alarms ?? []).map(({ alarm }) => alarm);
  const [noSpace, deactivate] = [1, 2];
  const disarm = (client: EtcdClient) => client.call(rpcs.alarm, { action: deactivate, alarm: noSpace });

  for (const client of [m1, m2, m3]) await put(client, 400_000);
  // etcd takes this, and raises the alarm again at the next put.
  await assert.rejects(disarm(m4), /the space is still used up/);
  for (const client of clients) {
    assert.deepEqual(await alarmsOf(client), [noSpace]);
    await assert.rejects(put(client), /etcdserver: mvcc: database space exceeded/);
  }

  await m2.call(rpcs.compact, { revision: (await m1.status()).revision });
  await m3.call(rpcs.defragment, {});
  await disarm(m4);
  for (const client of clients) {
    assert.deepEqual(await alarmsOf(client), []);
    await put(client);
  }

  const { header } = await m1.call(rpcs.deleteRange, { key: "k" });
  await m1.call(rpcs.compact, { revision: header!.revision! });
}

test("the quota is changed on running masters by the operator alone, and outlives a restart", async (context) => {
  const { child, line } = await startDemo("--ephemeral");
  const strange = mkdtempSync(join(tmpdir(), "kmmr-settings-"));
  try {
    const { masters, endpoints } = line;
    const folder = dirname(dirname(masters[0]!.dataDir));
    const of = ["--data-dir", folder, "--timeout", "8000"];
    const tls = tlsOf(line);
    /** Writes through a master; gives why it was refused. */
    const put = async (key: string, master = 0, sizeBytes = 400_000): Promise<string> => {
      const client = new EtcdClient(endpoints[master]!, tls, 8_000);
      try {
        await client.call(rpcs.put, { key, value: "v".repeat(sizeBytes) });
        return "";
      } catch (error) {
        return String(error);
      } finally {
        client.close();
      }
    };
    const first = await kmmr("settings", "--output", "json", ...of);
    const settings = { quotaBytes: 2 ** 31, maxTxnOps: 128 };
    const { rules, ...shown } = JSON.parse(first.stdout);
    assert.deepEqual(shown, { version: 0, holdingBack: [], settings }, first.stderr);
    assert.equal(rules, EXECUTION_RULES);

    const lowered = await kmmr("settings", "set", "quota=1MiB", ...of);
    assert.match(lowered.stdout, /^quota +1.0 MiB .*\n(.*\n)+changed once;/m, lowered.stderr);
    await context.test("etcd's runbook frees full masters, each step at another one", (inner) =>
      followRunbook(inner, line),
    );
    for (const key of ["a", "b"]) assert.equal(await put(key), "");
    assert.equal(await put("little", 0, 80_000), "");
    const doctor = await kmmr("doctor", ...of);
    assert.match(doctor.stdout, /^m1: [89]\d % of the quota are used/m);
    assert.equal(doctor.code, 1);
    assert.equal(await put("c"), "");
    assert.match(await put("d"), /database space exceeded/);

    const key = join(strange, "another.key");
    writeFileSync(key, createIdentityKey().key);
    const refused = await kmmr("settings", "set", "quota=8MiB", "--operator-key", key, ...of);
    assert.equal(refused.code, 2);
    assert.match(refused.stderr, /this key is none of the cluster's operators/);
    assert.match(await put("d", 2), /database space exceeded/);

    const raised = await kmmr("settings", "set", "quota=8MiB", "max-txn-ops=200", ...of);
    assert.equal(raised.code, 0, raised.stderr);
    assert.equal(await put("d", 3), "");
    for (const command of ["kill", "start"]) {
      assert.equal((await kmmr("demo", command, masters[1]!.name, "--data-dir", folder)).code, 0);
    }
    const now = await kmmr("settings", "--output", "json", ...of);
    assert.deepEqual(JSON.parse(now.stdout).settings, { quotaBytes: 2 ** 23, maxTxnOps: 200 }, now.stderr);

    assert.doesNotMatch(raised.stderr, /heap/);
    const unforced = await kmmr("settings", "set", "quota=100TiB", ...of);
    assert.equal(unforced.code, 1);
    assert.match(unforced.stderr, /is too small for this quota.*Nothing is changed. --force/s);
    const huge = await kmmr("settings", "set", "quota=100TiB", "--force", ...of);
    assert.match(huge.stdout, /^changed 3 times/m);
    assert.equal(huge.stderr.match(/is too small for this quota.*size=131072000$/gm)?.length, 4, huge.stderr);
    assert.equal(
      (await kmmr("settings", "set", "quota=99TiB", ...of)).code,
      0,
      "a lower one is never refused",
    );
  } finally {
    rmSync(strange, { recursive: true });
    child.kill("SIGTERM");
    if (child.exitCode === null) await once(child, "exit");
  }
});
