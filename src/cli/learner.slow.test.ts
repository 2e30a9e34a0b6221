/** A learner beside four masters, each a process: its clients notice no difference, and it takes no part. */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { EtcdClient } from "../client/etcd-client.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { writeDeployment } from "../node/deployment.ts";
import { freePorts } from "./free-ports.ts";
import { becomeHealthy, fourMasters, kmmr, TestMasters } from "./testing/masters.ts";

/** The values that a watch on all keys below `w/` sends, in their order, into `values`. */
async function watchInto(values: string[], url: string, startRevision: number, signal: AbortSignal) {
  const range = { key: btoa("w/"), range_end: btoa("w0"), start_revision: startRevision };
  const body = JSON.stringify({ create_request: range });
  const response = await fetch(`${url}/v3/watch`, { method: "POST", body, signal });
  let held = "";
  for await (const text of response.body!.pipeThrough(new TextDecoderStream())) {
    const lines = (held + text).split("\n");
    held = lines.pop()!;
    for (const line of lines) {
      const { result } = JSON.parse(line) as { result: { events?: { kv: { value: string } }[] } };
      for (const { kv } of result.events ?? []) values.push(atob(kv.value));
    }
  }
}

test("an observer serves reads, watches, writes and leases while masters and itself are killed", async (context) => {
  const cluster = mkdtempSync(join(tmpdir(), "kmmr-learner-"));
  const running = new TestMasters();
  context.after(async () => {
    await running.stopAll();
    rmSync(cluster, { recursive: true, force: true });
  });
  const ports = await freePorts(11);
  const masters = fourMasters(ports);
  await writeDeployment(cluster, { masters, clientTls: false });
  const configOf = (name: string) => join(cluster, name, "kmmr.yaml");
  const urls = masters.map(({ clientPort }) => `http://127.0.0.1:${clientPort}`);
  for (const { name } of masters) running.start(configOf(name));
  await becomeHealthy("m1 m2 m3 m4", urls);
  const at = ["--endpoints", urls.join(","), "--timeout", "60000"];
  const ownPorts = ["peer", "client", "console"].flatMap((kind, i) => [`--${kind}-port`, `${ports[8 + i]}`]);
  const files = ["--cluster", cluster, "--master-data-dir", "data"];
  const added = await kmmr(["member", "add", "m5=127.0.0.1", "--observer", ...files, ...ownPorts, ...at]);
  assert.equal(added.code, 0, added.output);
  const learnerUrl = `http://127.0.0.1:${ports[9]}`;
  running.start(configOf("m5"));
  await becomeHealthy("m1 m2 m3 m4 m5", [learnerUrl]);

  const [master, other, learner] = [urls[0]!, urls[1]!, learnerUrl].map(
    (url) => new EtcdClient(url, {}, 30_000),
  );
  context.after(() => {
    for (const client of [master, other, learner]) client!.close();
  });
  const seen: string[] = [];
  const watching = new AbortController();
  const watched = watchInto(seen, learnerUrl, 1, watching.signal).catch(() => {});
  const written: string[] = [];
  /** Puts through one, and reads through another right after the answer. */
  const putAndRead = async (writer: EtcdClient, reader: EtcdClient) => {
    const value = `${written.length}`;
    await writer.call(rpcs.put, { key: "w/key", value });
    written.push(value);
    const { kvs = [] } = await reader.call(rpcs.range, { key: "w/key" });
    assert.deepEqual([kvs[0]!.value!.toString(), kvs[0]!.version], [value, written.length]);
  };
  const all = async (rounds: number) => {
    for (let i = 0; i < rounds; i++) {
      await putAndRead(master!, learner!);
      await putAndRead(learner!, other!);
      await putAndRead(learner!, learner!);
    }
  };
  await all(20);
  // It may be the one that the learner asks.
  for (const name of ["m3", "m4"]) {
    await running.stop(configOf(name));
    await all(10);
    running.start(configOf(name));
    await becomeHealthy("m1 m2 m3 m4 m5", urls);
  }
  const { ID: lease } = await learner!.call(rpcs.leaseGrant, { TTL: 60 });
  await learner!.call(rpcs.put, { key: "leased", value: "v", lease: lease! });
  await master!.call(rpcs.leaseRevoke, { ID: lease! });
  assert.equal((await learner!.call(rpcs.range, { key: "leased" })).kvs?.length ?? 0, 0);

  while (seen.length < written.length) await delay(10);
  assert.deepEqual(seen, written);
  watching.abort();
  await watched;

  const status = await kmmr(["status", ...at]);
  assert.equal(status.code, 0, status.output);
  // One that was stopped when its turn to lead came is complained of. So is the leader, by one that starts slowly.
  assert.match(
    status.output,
    /^m5 .* learner\n\n(others complained of (m[34] .*|.*: the link to the leader is down)\n)*4 of 4 masters healthy\n$/m,
  );

  const promote = () => kmmr(["member", "promote", "m5", "--cluster", cluster, ...at]);
  assert.match((await promote()).output, /can only promote .* role: observer/);

  const metrics = await (await fetch(`${learnerUrl}/metrics`)).text();
  assert.match(metrics, /^etcd_server_is_learner 1$/m);
  assert.match(metrics, /^kmmr_behind_instances \d$/m);

  await running.stop(configOf("m5"));
  for (let i = 0; i < 50; i++) await putAndRead(master!, other!);
  running.start(configOf("m5"));
  await becomeHealthy("m1 m2 m3 m4 m5", [learnerUrl]);
  const again: string[] = [];
  const watchingAgain = new AbortController();
  const watchedAgain = watchInto(again, learnerUrl, 1, watchingAgain.signal).catch(() => {});
  await all(5);
  while (again.length < written.length) await delay(10);
  assert.deepEqual(again, written);
  watchingAgain.abort();
  await watchedAgain;

  const ask = async (url: string, path: string, body: object, token = "") => {
    const headers = token === "" ? {} : { authorization: token };
    const response = await fetch(`${url}/v3/${path}`, {
      method: "POST",
      body: JSON.stringify(body),
      headers,
    });
    return (await response.json()) as { token?: string; message?: string; enabled?: boolean };
  };
  await ask(learnerUrl, "auth/user/add", { name: "root", password: "secret" });
  await ask(learnerUrl, "auth/user/grant", { user: "root", role: "root" });
  await ask(learnerUrl, "auth/enable", {});
  const { token } = await ask(learnerUrl, "auth/authenticate", { name: "root", password: "secret" });
  const put = { key: btoa("w/key"), value: btoa("by root") };
  assert.match((await ask(learnerUrl, "kv/put", put)).message ?? "", /user name is empty/);
  assert.equal((await ask(learnerUrl, "kv/put", put, token)).message, undefined);
  // A read waits until this master has executed that users are switched on: before, it looks at no token.
  assert.equal((await ask(urls[0]!, "auth/status", {})).enabled, true);
  // Who takes a learner over could else be everybody at the masters, too.
  assert.match((await ask(urls[0]!, "kv/put", put, token)).message ?? "", /invalid auth token/);
  await ask(learnerUrl, "auth/disable", {}, token);

  let log = "";
  const restartWith = async (config: string) => {
    await running.stop(configOf("m5"));
    writeFileSync(configOf("m5"), config);
    running.start(configOf("m5"), (text) => {
      log += text;
    });
    await becomeHealthy("m1 m2 m3 m4 m5", [learnerUrl]);
  };
  const asObserver = readFileSync(configOf("m5"), "utf8");
  await restartWith(asObserver.replace("role: observer\n", ""));
  // The masters hear how far it is with its next heartbeat.
  while ((await promote()).code !== 0) await delay(200);
  await becomeHealthy("m1 m2 m3 m4 m5", urls);
  assert.doesNotMatch(log, /has been given a vote/);
  await restartWith(asObserver);
  assert.match(log, /has been given a vote, and uses it/);
});
