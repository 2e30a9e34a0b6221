/** What an operator does with a running cluster, one after the other: processes of their own take long to start. */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { EtcdClient } from "../client/etcd-client.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { writeDeployment } from "../node/deployment.ts";
import { freePorts } from "./free-ports.ts";
import { kmmrIn } from "./testing/demo.ts";
import { becomeHealthy, fourMasters, kmmr, TestMasters } from "./testing/masters.ts";

describe("the operator of a running cluster", async () => {
  const cluster = mkdtempSync(join(tmpdir(), "kmmr-operator-"));
  const ports = await freePorts(14);
  const endpoints = [0, 1, 2, 3, 4].map((index) => `http://127.0.0.1:${ports[2 * index + 1]}`);
  const first = endpoints.slice(0, 4);
  const masters = fourMasters(ports);
  const at = ["--endpoints", first.join(","), "--timeout", "60000"];
  const running = new TestMasters();
  const newKey = join(cluster, "next.key");
  const files = ["--cluster", cluster, "--operator-key", newKey, "--master-data-dir", "data"];
  const portsFrom = (first: number) =>
    ["peer", "client", "console"].flatMap((kind, i) => [`--${kind}-port`, String(ports[first + i])]);
  const configOf = (name: string) => join(cluster, name, "kmmr.yaml");
  after(async () => {
    await running.stopAll();
    rmSync(cluster, { recursive: true, force: true });
  });

  test("says who is right where half of the masters differ from the others, and all go on", async () => {
    await writeDeployment(cluster, { masters, clientTls: false, quotaBytes: 2 ** 30 });
    // As where a file was changed on some hosts only.
    for (const name of ["m3", "m4"]) {
      const file = join(cluster, name, "genesis.json");
      writeFileSync(file, readFileSync(file, "utf8").replace(String(2 ** 30), String(2 ** 31)));
    }
    for (const { name } of masters) running.start(configOf(name));
    for (;;) {
      const { output } = await kmmr(["status", "--output", "json", ...at]);
      if (output.split("say whose is right (kmmr execution)").length > 4) break;
      await delay(200);
    }
    for (;;) {
      const { output, code } = await kmmr(["execution", ...at]);
      // Until all have spoken of an instance.
      if (code === 1 && /^m1 +\d+ +[0-9a-f]{8} +m2 +m3, m4$/m.test(output)) break;
      await delay(100);
    }
    const kept = await kmmr(["execution", "keep", "m3", "--cluster", cluster, ...at]);
    assert.equal(kept.output, "m3, m4 go on; m1, m2 will take their state\n");
    await becomeHealthy("m1 m2 m3 m4", first);
    assert.match((await kmmr(["settings", ...at])).output, /^quota +2.0 GiB/m);
  });

  test("puts a new key in the place of one that was stolen, and that one changes nothing any more", async () => {
    const run = async (...args: string[]) => {
      const { code, output } = await kmmr([...args, "--cluster", cluster, ...at], cluster);
      return `${code} ${output}`;
    };
    const { stdout } = await kmmrIn(cluster, ["operator", "new", newKey, "--output", "json"]);
    const { key } = JSON.parse(stdout) as { key: string };
    const [old] = (await kmmr(["operator", "list", ...at])).output.split("\n");
    const alone = await run("operator", "threshold", "2");
    assert.match(alone, /^2 .*2 operators have to sign a change, and there would be 1/);
    assert.match(await run("operator", "remove", old!), /^2 .*there would be 0/);
    // Without the file of the new key nobody knows whether there is one.
    assert.match(await run("operator", "replace", old!, "ab".repeat(32)), /^0 Nothing is changed yet/);
    rmSync(join(cluster, "operators-2.change"));
    const replaced = await run("operator", "replace", old!.slice(0, 8), newKey);
    assert.equal(replaced, `0 ${key}\n1 of 1 have to sign a change from now on\n`);
    assert.match(await run("operator", "remove", old!), /^2 .*no operator has this key/);
    const added = await run("operator", "add", "ab".repeat(32));
    assert.match(added, /^2 .*this key is none of the cluster's operators/);
    const stolen = join(cluster, "operator", "operator.key");
    const quota = ["settings", "set", "quota=1GiB", ...at, "--operator-key"];
    assert.equal((await kmmr([...quota, stolen])).code, 2);
    assert.match((await kmmr([...quota, newKey])).output, /^quota +1.0 GiB/m);
  });

  test("replaces a dead master while a client writes, and the new one takes part", async () => {
    await running.stop(configOf("m2"));
    const client = new EtcdClient(first[0]!, {}, 60_000);
    let isWriting = true;
    let written = 0;
    const write = async () => {
      for (; isWriting; written++) await client.call(rpcs.put, { key: "count", value: String(written) });
    };
    const writing = write();
    const given = portsFrom(8);
    const replaced = await kmmr(["member", "replace", "m2", "m5=127.0.0.1", ...files, ...given, ...at]);
    assert.equal(replaced.code, 0, replaced.output);
    running.start(configOf("m5"));
    const now = [0, 2, 3, 4].map((index) => endpoints[index]!);
    await becomeHealthy("m1 m3 m4 m5", now);
    // Without m5 there would be no quorum now.
    await running.stop(configOf("m4"));
    const before = written;
    while (written < before + 20) await Promise.race([writing, delay(20)]);
    isWriting = false;
    await writing;
    // It knows by its own state in which view it is.
    await running.stop(configOf("m5"));
    running.start(configOf("m5"));
    await becomeHealthy("m1 m3 m4 m5", now.slice(3));
    // Whoever has the genesis alone can tell that these are the masters now.
    const asked = ["attest", "count", "--endpoints", [0, 2, 4].map((index) => endpoints[index]).join(",")];
    const attested = join(cluster, "attested.json");
    writeFileSync(attested, (await kmmr([...asked, "--output", "json"])).output);
    const ofGenesis = ["--genesis", join(cluster, "m2", "genesis.json")];
    const proven = await kmmr(["attest", "verify", attested, ...ofGenesis]);
    assert.match(proven.output, /^proven by 3 masters of view 3: count has a value/);
    const { views, ...unled } = JSON.parse(readFileSync(attested, "utf8")) as { views: unknown[] };
    writeFileSync(attested, JSON.stringify({ ...unled, views: views.slice(1) }));
    const unproven = await kmmr(["attest", "verify", attested, ...ofGenesis]);
    assert.match(unproven.output, /^no proof: view 2 does not follow/);
    const { kvs = [] } = await client.call(rpcs.range, { key: "count" });
    client.close();
    assert.equal(kvs[0]?.version, written);
    const tooFew = await kmmr([
      "member",
      "remove",
      "m5",
      "--cluster",
      cluster,
      "--operator-key",
      newKey,
      ...at,
    ]);
    assert.equal(tooFew.code, 2);
    assert.match(tooFew.output, /3 members tolerate no Byzantine one/);
  });

  test("has a master follow without a vote, and gives it that once it has the state", async () => {
    running.start(configOf("m4"));
    const voters = [0, 2, 3, 4].map((index) => endpoints[index]!);
    await becomeHealthy("m1 m3 m4 m5", voters);
    const added = await kmmr([
      "member",
      "add",
      "m6=127.0.0.1",
      "--learner",
      ...files,
      ...portsFrom(11),
      ...at,
    ]);
    assert.match(added.output, /^m6 follows without a vote now/);
    const promote = () =>
      kmmr(["member", "promote", "m6", "--cluster", cluster, "--operator-key", newKey, ...at]);
    const early = await promote();
    assert.equal(early.code, 1);
    assert.match(early.output, /can only promote a learner member which is in sync with leader/);
    running.start(configOf("m6"));
    const learner = new EtcdClient(`http://127.0.0.1:${ports[12]}`, {}, 60_000);
    await becomeHealthy("m1 m3 m4 m5 m6", [`http://127.0.0.1:${ports[12]}`]);
    assert.match((await kmmr(["member", "list", ...at])).output, /^m6 .* none: learner .*\n4 masters go on/m);
    while ((await promote()).code !== 0) await delay(100);
    // With its own word for it: it may see the new view last.
    await becomeHealthy("m1 m3 m4 m5 m6", [...voters, `http://127.0.0.1:${ports[12]}`]);
    // Four of five are a quorum: it takes the vote of m6.
    await running.stop(configOf("m4"));
    await learner.call(rpcs.put, { key: "k", value: "v" });
    learner.close();
    assert.match((await promote()).output, /"m6" is no learner: there is none/);
  });

  test("has lost the only key, and the owners of a quorum of masters name a new one", async () => {
    rmSync(newKey);
    const on = (name: string, ...args: string[]) => kmmr([...args, "--cluster", name], cluster);
    await kmmr(["operator", "new", "found.key"], cluster);
    const asked = await on("m1", "operator", "rescue", "found.key", ...at);
    const [, file = ""] =
      /owners of 4 masters have to sign (\S+)\.\n/.exec(asked.output) ?? assert.fail(asked.output);
    const sign = (name: string) => on(name, "party", "sign", file, "--operator-key", `${name}/identity.key`);
    const submit = () => on("m1", "party", "submit", file, ...at);
    assert.match((await sign("m2")).output, /none of a master with a vote/);
    for (const name of ["m1", "m3", "m5"]) assert.match((await sign(name)).output, /^RESCUE/);
    assert.match((await submit()).output, /3 masters have signed this, and it takes 4/);
    await sign("m6");
    assert.match((await submit()).output, /^done: operators from now on/);
    const removed = await on("m1", "member", "remove", "m4", "--operator-key", "found.key", ...at);
    assert.equal(removed.code, 0, removed.output);
  });
});
