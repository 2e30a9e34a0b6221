/** Backups and recoveries, where a master lies or somebody else can write to the folder. */
import assert from "node:assert/strict";
import fs, {
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { dirname, join } from "node:path";
import { Readable } from "node:stream";
import { type TestContext, test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { fromByteString } from "../base/bytes.ts";
import { EtcdClient } from "../client/etcd-client.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { kmmrRpcs } from "../gateway/messages/kmmr-api.ts";
import { newAgeKey } from "../node/backup/age.ts";
import { BackupWriter } from "../node/backup/backup-writer.ts";
import { RECOVERY_FILES } from "../node/recovery-order.ts";
import { decodeRequest } from "../replica/state-requests.ts";
import { backupCommand } from "./backup.ts";
import { recoverCommand } from "./recover.ts";
import { fetchSignedState } from "./signed-state.ts";
import { viewsOf } from "./signing.ts";
import { type Answers, begin, folder, master, run, withState } from "./testing/lying-masters.ts";

const newPath = (): string => join(mkdtempSync(join(folder, "out")), "new");
const backup = (context: TestContext, args: string[], ...all: Answers[]) =>
  run(context, backupCommand(), [...args, "--rate-mib", "1000"], ...all);
const many = <Item>(count: number, item: Item): Item[] => new Array<Item>(count).fill(item);

async function clientOf(context: TestContext, answers: Answers): Promise<EtcdClient> {
  const client = new EtcdClient(await master(context, answers), {}, 60_000);
  context.after(() => client.close());
  return client;
}

test("no answer is decoded whose lists would fill the heap", async (context) => {
  const client = await clientOf(context, {
    status: () => ({ errors: many(70_000, "") }),
    views: () => ({ changes: many(700, { witnesses: many(100, {}) }) }),
    convictions: () => ({ dissents: many(70_000, {}) }),
    signedState: () => ({ contents: many(70_000, "") }),
  });
  const refusal = { name: "CallError", message: /cannot be read/ };
  await assert.rejects(client.call(rpcs.status, {}), refusal);
  await assert.rejects(client.call(kmmrRpcs.views, {}), refusal);
  await assert.rejects(client.call(kmmrRpcs.convictions, {}), refusal);
  await assert.rejects(client.call(kmmrRpcs.signedState, {}), refusal);
});

test("nor are findings, changes, parties, settings or names of masters without end", async (context) => {
  const client = await clientOf(context, {
    checkState: () => ({ findings: many(70_000, {}) }),
    history: () => ({ changes: many(70_000, {}) }),
    parties: () => ({ parties: many(70_000, {}) }),
    settings: () => ({ settings: many(70_000, {}) }),
    execution: () => ({ same: many(70_000, "") }),
  });
  const refusal = { name: "CallError", message: /cannot be read/ };
  await assert.rejects(client.call(kmmrRpcs.checkState, {}), refusal);
  await assert.rejects(client.call(kmmrRpcs.history, {}), refusal);
  await assert.rejects(client.call(kmmrRpcs.parties, {}), refusal);
  await assert.rejects(client.call(kmmrRpcs.settings, {}), refusal);
  await assert.rejects(client.call(kmmrRpcs.execution, {}), refusal);
});

test("of all answers together only so many views, witnesses and bytes are kept", async (context) => {
  const large = "x".repeat(2 ** 22);
  for (const [answersMax, changes] of [
    [2, many(3000, {})],
    [1, [{ witnesses: many(32, {}) }]],
    [3, [{ change: large, signature: large, witnesses: [{ signature: large }] }]],
  ] as const) {
    let answers = 0;
    const client = await clientOf(context, { views: () => (++answers > answersMax ? {} : { changes }) });
    await assert.rejects(
      viewsOf(client, false).then(() => {}),
      { name: "CallError", message: /more than there can be/ },
    );
  }
});

test("a master that takes its time for each of many answers about views is not waited for", async (context) => {
  const now = performance.now.bind(performance);
  let answers = 0;
  context.mock.method(performance, "now", () => now() + answers * 20_000);
  const client = await clientOf(context, { views: () => ({ changes: [{ neededWitnesses: ++answers }] }) });
  await assert.rejects(viewsOf(client, false), /views in time/);
  assert.ok(answers <= 4, `${answers} answers`);
});

test("a backup is not written through a link that waits for it, nor into the file of another run", async (context) => {
  const [file, victim] = [newPath(), newPath()];
  writeFileSync(victim, "mine");
  symlinkSync(victim, `${file}.part`);
  const other = new BackupWriter(file, []);
  await backup(context, [file], withState());
  other.write(Buffer.from("of another run"));
  other.giveUp();
  assert.equal(readFileSync(victim, "latin1"), "mine");
  assert.ok(!readFileSync(file).includes("of another run"));
  assert.equal(statSync(file).mode & 0o777, 0o600);
  assert.deepEqual(readdirSync(dirname(file)).sort(), ["new", "new.part"]);
});

for (const hasLinks of [true, false]) {
  test(`a backup overwrites no file that came meanwhile, on a disk ${hasLinks ? "with" : "without"} hard links`, async (context) => {
    if (!hasLinks) {
      const link = context.mock.method(fs, "linkSync", () => {
        throw Object.assign(new Error("not here"), { code: "EPERM" });
      });
      syncBuiltinESMExports();
      context.after(() => {
        link.mock.restore();
        syncBuiltinESMExports();
      });
    }
    const file = newPath();
    const cut = (rest: Uint8Array) => {
      writeFileSync(file, "mine");
      return rest;
    };
    await assert.rejects(backup(context, [file], withState({ cut })), /is there already/);
    assert.equal(readFileSync(file, "latin1"), "mine");
    rmSync(file);
    await backup(context, [file], withState());
    assert.ok(statSync(file).size > 500);
    assert.deepEqual(readdirSync(dirname(file)), ["new"]);
  });
}

test("a backup that cannot begin on a full disk leaves no file, however often it is tried", (context) => {
  const file = newPath();
  const write = context.mock.method(fs, "writeSync", () => {
    throw Object.assign(new Error("no room"), { code: "ENOSPC" });
  });
  syncBuiltinESMExports();
  try {
    assert.throws(() => new BackupWriter(file, []), /no room/);
  } finally {
    write.mock.restore();
    syncBuiltinESMExports();
  }
  assert.deepEqual(readdirSync(dirname(file)), []);
});

test("what a killed backup has left is cleared away, and a link to nowhere stops nothing", async (context) => {
  const backups = dirname(newPath());
  const killed = new BackupWriter(join(backups, "kmmr-20250101T000000Z.backup"), []);
  context.after(() => killed.giveUp());
  const part = readdirSync(backups)[0]!;
  utimesSync(join(backups, part), 0, 0);
  symlinkSync("nowhere", join(backups, part.replace("2025", "2024")));
  const said = await backup(context, [backups, "--keep", "1", "-o", "json"], withState());
  assert.deepEqual(JSON.parse(said).removed, [part]);
});

test("a file whose chunks are not the signed ones when it is read again is no backup, encrypted or not", async (context) => {
  const { write } = BackupWriter.prototype;
  context.mock.method(BackupWriter.prototype, "write", function (this: BackupWriter, bytes: Uint8Array) {
    return write.call(this, bytes.length === 500 ? bytes.with(0, 1) : bytes);
  });
  for (const flags of [[], ["--encrypt-to", newAgeKey().recipient]]) {
    const file = newPath();
    await assert.rejects(backup(context, [file, ...flags], withState()), /damaged at byte/);
    assert.deepEqual(readdirSync(dirname(file)), []);
  }
});

/** Hands out the first chunk of a signed state, and then says that it has another one. */
function replacing(cidOf: (round: number) => number, sizeBytes: number, instanceOf = cidOf): Answers {
  let round = 0;
  let state: Answers;
  return {
    signState: () => ({ instance: 1 }),
    signedState: (request, url) => {
      const [part] = (request.parts ?? []) as string[];
      if (part === undefined) {
        round += 1;
        const chunks = [new Uint8Array(sizeBytes).fill(round), new Uint8Array(2 ** 20)];
        state = withState({ cid: cidOf(round), chunks });
      }
      const asked = part === undefined ? undefined : decodeRequest(fromByteString(part));
      if (asked?.type === "chunkPart" && asked.chunk === 1) return {};
      return { ...(state.signedState!(request, url) as object), instance: instanceOf(round) };
    },
  };
}

test("a master that goes back to an earlier signed state is left at once, whatever instance it names", async (context) => {
  const file = newPath();
  const liar = replacing(
    (round) => 9 - (round % 2),
    10_000,
    (round) => 100 + round,
  );
  await backup(context, [file], liar, withState());
  assert.ok(statSync(file).size < 30_000, `${statSync(file).size} bytes`);
});

test("a master that begins anew with each signed state does not fill the disk", async (context) => {
  const file = newPath();
  await backup(
    context,
    [file],
    replacing((round) => round, 2 ** 20),
    withState(),
  );
  assert.ok(statSync(file).size < 41 * 2 ** 20, `${statSync(file).size} bytes`);
});

test("a liar and a slow master do not keep a backup from a third, and one that fails leaves no file", async (context) => {
  const changing = () => replacing((round) => round, 2 ** 20);
  const file = newPath();
  await assert.rejects(backup(context, [file], changing(), changing()), /raise --rate-mib/);
  assert.deepEqual(readdirSync(dirname(file)), []);
  await backup(context, [file], changing(), changing(), withState());
  assert.ok(statSync(file).size < 2 * 41 * 2 ** 20, `${statSync(file).size} bytes`);
});

test("answers that a master leaves open in each round do not pile up in memory", async (context) => {
  const chunks = many(4, new Uint8Array(2 ** 17 + 1));
  let [cid, open, mostOpen] = [0, 0, 0];
  let state: Answers;
  async function* held() {
    mostOpen = Math.max(mostOpen, ++open);
    await delay(300);
    open -= 1;
    yield Buffer.alloc(5);
  }
  const signedState: Answers["signedState"] = (request, url) => {
    const [part] = (request.parts ?? []) as string[];
    if (part === undefined) state = withState({ cid: Math.min(++cid, 4), chunks });
    const asked = part === undefined ? undefined : decodeRequest(fromByteString(part));
    if (asked?.type !== "chunkPart") return state.signedState!(request, url);
    return asked.chunk === 0 ? {} : Readable.from(held());
  };
  await backup(context, [newPath()], { signState: () => ({ instance: 1 }), signedState }, withState());
  assert.equal(mostOpen, 3);
});

test("a master that does not say how it is only comes last", async (context) => {
  let hasAnswered = false;
  async function* late() {
    await delay(50_000, undefined, { ref: false });
    hasAnswered = true;
    yield Buffer.alloc(5);
  }
  await backup(context, [newPath()], { status: () => Readable.from(late()) }, withState());
  assert.equal(hasAnswered, false);
});

test("a master whose turn it is not has no connection that it could flood", async (context) => {
  const open = new Set<EtcdClient>();
  const { call, close } = EtcdClient.prototype;
  context.mock.method(EtcdClient.prototype, "call", function (this: EtcdClient, ...args: [never, never]) {
    open.add(this);
    return call.apply(this, args);
  });
  context.mock.method(EtcdClient.prototype, "close", function (this: EtcdClient) {
    open.delete(this);
    close.call(this);
  });
  let mostOpen = 0;
  const cut = (rest: Uint8Array) => {
    mostOpen = Math.max(mostOpen, open.size);
    return rest;
  };
  await backup(context, [newPath()], {}, withState({ cut }), {});
  assert.equal(mostOpen, 1);
});

test("a master that has spoiled its turn is not called again for parts that waited for their time", async (context) => {
  const chunks = many(4, new Uint8Array(2 ** 17 + 1));
  let [isOver, lateParts] = [false, 0];
  const liar = withState({
    chunks,
    cut: (rest) => {
      if (isOver) lateParts += 1;
      return rest.subarray(1);
    },
  });
  const correct = withState({
    chunks,
    cut: (rest) => {
      isOver = true;
      return rest;
    },
  });
  await fetchSignedState({
    target: {
      endpoints: [await master(context, liar), await master(context, correct)],
      tls: {},
      timeoutMs: 60_000,
    },
    membership: begin.membership,
    rateBytes: 2 ** 18,
    write: () => 0,
    progress: () => {},
  });
  assert.equal(lateParts, 0);
});

test("a backup, which runs with the lowest priority, bears a host that is busy for many seconds", () => {
  assert.ok(backupCommand().opts().timeout >= 30_000);
});

test("a backup goes on where the state shrinks while it is read", async (context) => {
  const chunks = Array.from({ length: 40 }, (_, i) => new Uint8Array(2 ** 20).fill(i));
  const large = withState({ cid: 8, chunks: chunks.slice(1) });
  const small = withState({ cid: 16, chunks: [new Uint8Array(100)] });
  let sentBytes = 0;
  const signedState: Answers["signedState"] = (request, url) => {
    if (sentBytes > 37 * 2 ** 20)
      return request.instance === 8 ? { instance: 16 } : small.signedState!(request, url);
    const answer = large.signedState!(request, url) as { contents?: string[] };
    sentBytes += (answer.contents ?? []).join("").length;
    return answer;
  };
  await backup(context, [newPath()], { ...large, signedState });
});

for (const [where, chunks, callsMax] of [
  ["before all of its tree is read", many(40, new Uint8Array(2 ** 17 + 1)), 2],
  ["often, and is so old that each key has a node of its own", many(1000, new Uint8Array(4)), 8],
] as const) {
  test(`a backup goes on where the state is replaced ${where}`, async (context) => {
    let [cid, callsLeft] = [0, 0];
    let state: Answers;
    const signedState: Answers["signedState"] = (request, url) => {
      const [part] = (request.parts ?? []) as string[];
      if (part === undefined)
        [state, callsLeft] = [withState({ cid: ++cid, chunks, hasNodes: true }), callsMax];
      else if (decodeRequest(fromByteString(part))?.type === "node" && --callsLeft < 0) return {};
      return state.signedState!(request, url);
    };
    const endpoints = [await master(context, { signState: () => ({ instance: 1 }), signedState })];
    const fetched = await fetchSignedState({
      target: { endpoints, tls: {}, timeoutMs: 60_000 },
      membership: begin.membership,
      rateBytes: 2 ** 30,
      write: () => 0,
      progress: () => {},
    });
    assert.equal(fetched.chunks.length, chunks.length);
  });
}

test("a recovery leaves out and names a host that has another cluster", async (context) => {
  const old = { status: () => ({ header: { cluster_id: 5n, revision: 9 }, raftAppliedIndex: 9 }) };
  const recover = (...all: Answers[]) => run(context, recoverCommand(), [newPath()], ...all);
  assert.match(await recover(old, {}), /revision 0.*LEFT OUT: http\S+ is of another cluster \(0+5\)/s);
  await assert.rejects(recover(old), /no master that answers has a state.*another cluster/s);
});

test("a recovery is not written through a link that was laid meanwhile", async (context) => {
  const [out, victim] = [newPath(), newPath()];
  writeFileSync(victim, "mine");
  const snapshot = () => {
    symlinkSync(victim, join(out, RECOVERY_FILES.change));
    return {};
  };
  await assert.rejects(run(context, recoverCommand(), [out], { snapshot }), /is there already/);
  assert.equal(readFileSync(victim, "latin1"), "mine");
});
