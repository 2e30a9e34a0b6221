/** The operator's tools, where the first endpoint is a host that was taken over. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, mkdtempSync, readdirSync, readFileSync, utimesSync, writeFileSync } from "node:fs";
import { createServer as createHttpServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { pipeline, Readable } from "node:stream";
import { type TestContext, test } from "node:test";
import { setInterval as every } from "node:timers/promises";
import { toByteString } from "../base/bytes.ts";
import { EtcdClient } from "../client/etcd-client.ts";
import { encodeEvidence } from "../consensus/evidence.ts";
import { writeStatement } from "../consensus/statements.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { encodeFrame } from "../grpc/protobuf/message-type.ts";
import { backupCommand } from "./backup.ts";
import { executionCommand } from "./execution.ts";
import { ExitCode } from "./exit-code.ts";
import { memberCommand } from "./member.ts";
import { checkCaughtStayOut } from "./member-quorum.ts";
import { operatorCommand } from "./operator.ts";
import { recoverCommand } from "./recover.ts";
import { saveSnapshot } from "./save-snapshot.ts";
import { settingsCommand } from "./settings.ts";
import {
  AHEAD,
  type Answers,
  begin,
  changedTo,
  changing,
  cluster,
  folder,
  LOST,
  master,
  run,
  SERVING,
  signerOf,
  without,
  withState,
} from "./testing/lying-masters.ts";

test("a recovery brings back nobody whose removal one master keeps quiet about", async (context) => {
  const out = join(folder, "quiet");
  await run(context, recoverCommand(), [out], AHEAD, without("m5"));
  assert.doesNotMatch(readFileSync(join(out, "genesis.json"), "utf8"), /"m5"/);
  await assert.rejects(
    run(context, recoverCommand(), [`${out}2`], without("m4"), without("m5")),
    /different histories/,
  );
});

test("whether lost disks leave a quorum is counted among the members, however many endpoints are named", async (context) => {
  const recover = (name: string, ...all: Answers[]) =>
    run(context, recoverCommand(), [join(folder, name)], ...all);
  await assert.rejects(recover("one of five", {}, {}, {}, {}, LOST), /nothing has to be recovered/);
  // Reads go on with masters that have lost their data, and writes do not.
  await assert.rejects(recover("perhaps more", {}, LOST), /also those that have lost their data/);
  assert.match(await recover("two of five", {}, LOST, LOST), /has all that/);
  // Six members would bear that.
  assert.match(await recover("and a learner", {}, {}, {}, {}, LOST, LOST), /has all that/);
});

test("a forged state is not confirmed by the hash that its forger names", async (context) => {
  const holding = (blob: string) => ({ snapshot: () => ({ blob }), hashKv: () => ({ hash: 7 }) });
  const recover = (blob: string) =>
    run(context, recoverCommand(), [join(folder, blob)], { ...AHEAD, ...holding(blob) }, holding("true"));
  assert.match(await recover("forged"), /NOT CONFIRMED/);
  assert.doesNotMatch(await recover("true"), /NOT CONFIRMED/);
});

const recovery = (context: TestContext, flags: string[], ...all: Answers[]) =>
  run(context, recoverCommand(), [join(mkdtempSync(join(folder, "out")), "new"), ...flags], ...all);

test("a recovery takes a change that was signed, and may never have come, on the operator's word alone", async (context) => {
  const liar = without("m5", [0]);
  await assert.rejects(recovery(context, [], liar, {}), /never have come.*--trust-view 2/s);
  assert.match(await recovery(context, ["--trust-view", "2"], liar, {}), /go on: m1, m2, m3, m4\n/);
  assert.match(await recovery(context, [], liar, without("m5"), liar), /go on: m1, m2, m3, m4\n/);
});

test("a recovery names the learners that it leaves behind", async (context) => {
  const said = await recovery(context, [], without("m5", [0, 1], true));
  assert.match(said, /go on: m1, m2, m3, m4\n.*Learner m5 does not go on. Stop it/s);
});

/** Has a proof against the member, if that is the signer. */
const accusing = (signer: number, member = 1): Answers => {
  const vote = (value: number) => {
    const statement = writeStatement(begin.membership.digest, 1, 7, new Uint8Array(32).fill(value)).slice();
    return { statement, signature: signerOf(signer).sign(statement) };
  };
  const evidence = toByteString(encodeEvidence({ member, first: vote(1), second: vote(2) }));
  return { convictions: () => ({ convictions: [{ evidence }] }) };
};

test("no master is removed where that gives a convicted one its vote back", async (context) => {
  const endpoints = await Promise.all([1, 2].map((liar) => master(context, accusing(liar, liar))));
  const more = ["m6", "m7"].map((name) => ({ ...begin.members[0]!, name }));
  const seven = { ...begin, members: [...begin.members, ...more] };
  const remove = (name: string, at: string[]) =>
    checkCaughtStayOut({ endpoints: at.join(), timeout: 60_000 }, seven, name);
  await assert.rejects(remove("m1", endpoints), /a liar would vote again: replace or remove m2 first/);
  await remove("m2", endpoints);
  await remove("m1", endpoints.slice(1));
});

test("a convicted master gives no state to a recovery, and a slandered one does", async (context) => {
  const header = { cluster_id: begin.membership.clusterId, member_id: begin.members[1]!.id, revision: 9 };
  const m2 = { status: () => ({ raftAppliedIndex: 1, header }) };
  assert.match(await recovery(context, [], m2, accusing(1)), /revision 0.*CONVICTED: m2.*it is not m2/s);
  assert.match(await recovery(context, [], m2, accusing(0)), /revision 9(?!.*CONVICTED)/s);
  await assert.rejects(recovery(context, [], { ...m2, ...accusing(1) }), /only masters that were convicted/);
  // On several hosts all masters have the address of the loopback: one that others have, too, bars nobody.
  const listedFor = (...names: string[]): Answers => ({
    ...accusing(1),
    views: (request, url) =>
      changedTo(begin.members.map((one) => (names.includes(one.name) ? { ...one, clientUrls: [url] } : one)))
        .views!(request, url),
  });
  await assert.rejects(recovery(context, [], listedFor("m2")), /only their addresses/);
  assert.match(await recovery(context, [], listedFor("m1", "m2")), /CONVICTED: m2/);
});

test("one master neither sets the quota of a recovery, nor forbids it", async (context) => {
  const liar = { status: () => ({ raftAppliedIndex: 1, dbSizeQuota: 2 ** 20 }) };
  assert.match(await recovery(context, [], liar, {}, {}), /Quota: 2\S* GiB\n\n/);
  await assert.rejects(recovery(context, [], liar, {}), /--quota-mib/);
  assert.match(await recovery(context, ["--quota-mib", "7"], liar, {}), /Quota: 7/);
  assert.match(await recovery(context, [], liar), /too few masters are left to confirm/);
  assert.match(await recovery(context, [], SERVING, {}), /alone the cluster still serves/);
  await assert.rejects(recovery(context, [], SERVING), /name all masters/);
  await assert.rejects(recovery(context, [], SERVING, SERVING, {}, {}), /nothing has to be recovered/);
});

test("no snapshot and no /health goes on for ever", { timeout: 60_000 }, async (context) => {
  const frame = encodeFrame(rpcs.snapshot.response, { blob: "x" });
  const drip = () => Readable.from(every(20, frame, { signal: context.signal }));
  assert.match(await recovery(context, [], AHEAD, { snapshot: drip }), /NOT CONFIRMED/);
  const huge = { snapshot: () => ({ remaining_bytes: 2 ** 27 }) };
  await assert.rejects(recovery(context, ["--quota-mib", "1"], huge), /larger than/);
  const client = new EtcdClient(await master(context, { snapshot: drip }), {}, 200);
  await assert.rejects(saveSnapshot(client, join(folder, "drip")), /too slowly|in time/);
  const server = createHttpServer((_, response) => void pipeline(drip(), response, () => {}));
  await once(server.listen(0, "127.0.0.1"), "listening");
  context.after(() => void server.close());
  const { port } = server.address() as AddressInfo;
  assert.equal(await new EtcdClient(`http://127.0.0.1:${port}`, {}, 200).healthy(), false);
  server
    .removeAllListeners("request")
    .on("request", (_, response) => response.writeHead(101, { connection: "upgrade", upgrade: "x" }).end());
  assert.equal(await new EtcdClient(`http://127.0.0.1:${port}`, {}, 200).healthy(), false);
});

test("a rescue follows the newest view that is proven, whatever the first master tells", async (context) => {
  const before = process.cwd();
  process.chdir(folder);
  context.after(() => process.chdir(before));
  const args = ["rescue", join(cluster, "operator", "operator.key"), "ab".repeat(32), "-o", "json"];
  const { needed, file } = JSON.parse(await run(context, operatorCommand(), args, {}, without("m5")));
  assert.equal(needed, 3);
  assert.match(readFileSync(file, "utf8"), /of whom 2 sign: \w+, abab/);
});

test("a backup that fails has cleared away broken off ones, and no other", async (context) => {
  const [backups, name] = [mkdtempSync(join(folder, "backups")), "kmmr-20250101T000000Z.backup"];
  for (const ending of ["", ".part"]) writeFileSync(join(backups, name + ending), "");
  utimesSync(join(backups, `${name}.part`), 0, 0);
  await assert.rejects(
    run(context, backupCommand(), [backups, "--keep", "1"], { views: () => "no" }),
    /: no/,
  );
  assert.deepEqual(readdirSync(backups), [name]);
});

test("a master that drops its own removal, and says that it is done, is found out", async (context) => {
  await assert.rejects(run(context, memberCommand(), ["remove", "m1"], {}, {}), {
    exitCode: ExitCode.unknown,
  });
  const honest = changing();
  assert.match(await run(context, memberCommand(), ["remove", "m1"], honest, honest), /no member any more/);
});

test("a new master keeps its keys after a refusal: who refused has the signed change, and can have it done", async (context) => {
  await assert.rejects(
    run(context, memberCommand(), ["replace", "m2", "m6=10.0.0.6"], { changeMembers: () => "no" }),
    /: no/,
  );
  assert.ok(existsSync(join(cluster, "m6", "identity.key")));
});

test("a new master may take the memory for the quota in force, though the first master names a small one", async (context) => {
  const naming = (dbSizeQuota: number) => ({ status: () => ({ dbSizeQuota }), changeMembers: () => "no" });
  const args = ["add", "m7=10.0.0.7", "--write", "systemd"];
  await assert.rejects(run(context, memberCommand(), args, naming(2 ** 20), naming(2 ** 33)), /: no/);
  assert.match(readFileSync(join(cluster, "m7", "kmmr.service"), "utf8"), /^MemoryMax=1\d{4}M$/m);
});

test("no result is chosen by answering under the name of another master", async (context) => {
  const saying = (digit: string) => ({
    execution: () => ({ name: "m2", instance: 9, hash: digit.repeat(32), same: ["m3"], other: ["m1", "m4"] }),
  });
  await assert.rejects(
    run(context, executionCommand(), ["keep", "m2"], saying("0"), saying("1")),
    /several endpoints/,
  );
});

test("the text of a refusal neither paints on the terminal nor ends the process", async (context) => {
  for (const [text, message] of [
    ["%1B[2J%0Adone", "?[2J?done"],
    ["%", "%"],
  ] as const) {
    const client = new EtcdClient(await master(context, { status: () => text }), {}, 60_000);
    context.after(() => client.close());
    await assert.rejects(client.status(), { name: "CallError", message });
  }
});

test("an answer that drips keeps nobody waiting for ever", { timeout: 20_000 }, async (context) => {
  const status = () => Readable.from(every(20, "x", { signal: context.signal }));
  const client = new EtcdClient(await master(context, { status }), {}, 500);
  context.after(() => client.close());
  await assert.rejects(client.status(), /no answer in time/);
});

const BACKUP_LIES: Record<string, Answers> = {
  "empty parts": withState({ cut: (rest) => rest.subarray(0, 0) }),
  "parts of one byte": withState({ cut: (rest) => rest.subarray(0, 1) }),
  "bytes that are no message": { views: () => Readable.from([Buffer.of(0, 0, 0, 0, 1, 0xff)]) },
  "no instance": { signState: () => ({ instance: 0 }) },
  "an instance that never comes": { signState: () => ({ instance: 2 ** 50 }) },
  "views without end": { views: () => ({ changes: [{ change: "x" }] }) },
  "a view that never came": without("m5", []),
};

for (const [lie, answers] of Object.entries(BACKUP_LIES)) {
  test(`a backup is made though the first master answers with ${lie}`, async (context) => {
    // Each call takes a minute; a command that would ask for ever is ended.
    let calls = 0;
    context.mock.method(performance, "now", () => calls * 60_000);
    const { call } = EtcdClient.prototype;
    context.mock.method(EtcdClient.prototype, "call", function (this: EtcdClient, ...args: unknown[]) {
      assert.ok(++calls < 150, "it asks on and on");
      return Reflect.apply(call, this, args);
    });
    assert.match(
      await run(context, backupCommand(), [join(folder, lie)], answers, withState()),
      /all up to revision 7/,
    );
  });
}

function withSettings(other: object = {}): Answers {
  const operators = begin.operators.publicKeys.map((key) => toByteString(key));
  return { settings: () => ({ header: { cluster_id: begin.membership.clusterId }, operators, ...other }) };
}

test("no settings are signed for the cluster or the version that one master names", async (context) => {
  for (const lie of [{ header: { cluster_id: 5n } }, { version: 3 }]) {
    const changeSettings = context.mock.fn(() => ({}));
    const liar = { ...withSettings(lie), changeSettings };
    await assert.rejects(
      run(context, settingsCommand(), ["set", "quota=1MiB"], liar, withSettings()),
      /nothing is signed/,
    );
    assert.equal(changeSettings.mock.callCount(), 0);
  }
});

test("a master that drops new settings, or has others made in their place, is found out", async (context) => {
  const set = (version: number, value: number) => {
    const honest = withSettings();
    const changeSettings = () => {
      Object.assign(first, withSettings({ version: 1, settings: [{ name: "quotaBytes", value: 2 ** 20 }] }));
      Object.assign(honest, withSettings({ version, settings: [{ name: "quotaBytes", value }] }));
      return {};
    };
    const first: Answers = { ...honest, changeSettings };
    return run(context, settingsCommand(), ["set", "quota=1MiB", "-o", "json"], first, honest);
  };
  await assert.rejects(set(0, 2 ** 20), { exitCode: ExitCode.unknown });
  await assert.rejects(set(1, 2 ** 30), { exitCode: ExitCode.unknown });
  await set(1, 2 ** 20);
});
