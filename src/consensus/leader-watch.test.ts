/** When members replace a leader for what it does with requests, and when not. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { toHex } from "../base/bytes.ts";
import { Agenda } from "../replica/testing/agenda.ts";
import { put, TestCluster, testHasher, testSigner } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import { decodeMessage, encodeMessage, type Message } from "./messages.ts";
import { writeStatement } from "./statements.ts";
import { decodeValue, encodeValue, valueDigest } from "./value.ts";

const LIAR = 3;

/** Why members asked for a regency above this one. */
function stopReasons(cluster: TestCluster, regency = 1): string[] {
  return cluster.traces.flatMap(({ event }) =>
    event.kind === "stop" && event.regency > regency ? [event.reason] : [],
  );
}

test("large values over slow links depose no leader, and cross each link once", () => {
  const cluster = new TestCluster();
  const agenda = new Agenda(cluster);
  const busyUntilMs = new Map<string, number>();
  const sizeBytes = 1 << 18;
  let copies = 0;
  // Links of 9 Mbit/s; what travels beside the votes does not wait for the rest.
  cluster.alter = (from, to, bytes) => {
    if (bytes.length < sizeBytes) return undefined;
    copies += 1;
    const link = `${from}-${to}`;
    const atMs = Math.max(cluster.now, busyUntilMs.get(link) ?? 0) + bytes.length / 1_100;
    busyUntilMs.set(link, atMs);
    agenda.after(Math.max(1, Math.ceil(atMs - cluster.now)), () => cluster.send(from, to, bytes));
    return [];
  };
  cluster.run(50);
  const asked: number[] = [];
  const last = new Map<number, number>();
  for (let ms = 0; ms < 3_500; ms++) {
    for (let member = 0; member < 4; member++) {
      if (last.has(member) && !cluster.results.has(last.get(member)!)) continue;
      const id = cluster.submit(member, put(`of${member}`, "x".repeat(sizeBytes)));
      last.set(member, id);
      asked.push(id);
    }
    agenda.run(1);
  }
  assert.deepEqual(stopReasons(cluster), []);
  assert.ok(cluster.results.size > 32, `${cluster.results.size} values decided`);
  assert.equal(copies, 3 * asked.length);
});

test("an origin that hides its bundles from the leader does not depose it", () => {
  // Two in a row as soon as the last ones are decided, or one that comes to the leader when the next one is hidden.
  for (const inRow of [2, 1]) {
    const cluster = new TestCluster(4, { certifyInstances: 32 });
    const forge = new Forge(cluster.membership);
    cluster.run(200);
    let seq = 0;
    for (let ms = 0; ms < 8_000; ms++) {
      const hidden = (number: number, members: readonly number[]) => {
        const { message } = forge.bundle(LIAR, number, { incarnation: 1000, content: `${number}` });
        for (const to of members) cluster.send(LIAR, to, message);
      };
      if (inRow === 2 && ms % 4_000 === 0) for (let i = 0; i < inRow; i++) hidden(++seq, [1, 2]);
      if (inRow === 1 && ms % 700 === 20 && seq > 0) hidden(seq, [0]);
      if (inRow === 1 && ms % 700 === 40) hidden(++seq, [1, 2]);
      if (ms % 100 === 0) cluster.submit((ms / 100) % 3, put("key", "x"));
      cluster.run(1);
    }
    assert.deepEqual(stopReasons(cluster), [], `${inRow} in a row`);
    assert.ok(seq > 2 && cluster.nodes[0]!.replica.store.revision > 80 + seq - 2, "and they are decided");
  }
});

test("what was handed over and got lost on the way is handed over again, and deposes nobody", () => {
  const cluster = new TestCluster(4, { certifyInstances: 32 });
  const forge = new Forge(cluster.membership);
  cluster.run(200);
  const { message } = forge.bundle(LIAR, 1, { incarnation: 1000 });
  for (const to of [1, 2]) cluster.send(LIAR, to, message);
  const lost = new Set<number>();
  cluster.drop = (from, to, bytes) => {
    const isFirst = to === 0 && decodeMessage(bytes).type === "bundle" && !lost.has(from);
    if (isFirst) lost.add(from);
    return isFirst;
  };
  cluster.run(3_000);
  assert.deepEqual([...lost].sort(), [1, 2]);
  assert.deepEqual(stopReasons(cluster), []);
  assert.equal(cluster.nodes[0]!.replica.lastDecided, 1);
});

/** Member 1 alone gets a bundle, while the leader says that it lacks the one before. What it hands over is counted, and lost. */
function besideLeaderBehind(content: string) {
  const cluster = new TestCluster();
  const forge = new Forge(cluster.membership);
  const send = (seq: number, members: readonly number[]) => {
    const { message } = forge.bundle(LIAR, seq, { incarnation: 1000, content: seq === 1 ? "" : content });
    for (const to of members) cluster.send(LIAR, to, message);
  };
  cluster.run(200);
  send(1, [0, 1, 2]);
  cluster.run(200);
  let isBehind = true;
  let handedOver = 0;
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (from === 0 && message.type === "heartbeat" && isBehind)
      return [encodeMessage({ ...message, held: message.held.with(LIAR, { incarnation: 999, seq: 5 }) })];
    if (from !== 1 || to !== 0 || message.type !== "bundle") return undefined;
    handedOver++;
    return [];
  };
  send(2, [1]);
  for (let ms = 0; handedOver === 0 && ms < 2_000; ms++) cluster.run(1);
  isBehind = false;
  return (ms: number) => {
    cluster.run(ms);
    return handedOver;
  };
}

test("what a leader was given while it was behind it is given again as soon as it has caught up, once", () => {
  const copiesAfter = besideLeaderBehind("small");
  assert.deepEqual([copiesAfter(0), copiesAfter(250), copiesAfter(200)], [1, 2, 2]);
});

test("but not while the first copy may still be on its way", () => {
  const copiesAfter = besideLeaderBehind("x".repeat(500_000));
  assert.deepEqual([copiesAfter(400), copiesAfter(350)], [1, 2]);
});

test("a new leader whose PROPOSE overtakes its SYNC is not blamed for the time before it led", () => {
  const cluster = new TestCluster();
  const agenda = new Agenda(cluster);
  const released = new Set<Uint8Array>();
  cluster.run(200);
  let isCut = true;
  cluster.drop = (from, to, bytes) => {
    if (from === 0 || to === 0) return true;
    const { type } = decodeMessage(bytes);
    if (type === "stop") return isCut;
    if (type !== "sync" || released.delete(bytes)) return false;
    released.add(bytes);
    agenda.after(5, () => cluster.send(from, to, bytes));
    return true;
  };
  const ids = [2, 3].map((member) => cluster.submit(member, put(`of${member}`, "x")));
  cluster.run(3_000);
  isCut = false;
  agenda.run(2_000);
  assert.ok(ids.every((id) => cluster.results.has(id)));
  assert.deepEqual(stopReasons(cluster, 2), []);
  assert.equal(cluster.nodes[1]!.replica.regency, 2);
});

test("nor for what the one before left out of a decision that comes here ahead of the SYNC", () => {
  const cluster = new TestCluster();
  const agenda = new Agenda(cluster);
  const released = new Set<Uint8Array>();
  const late = cluster.nodes[3]!.replica;
  cluster.run(200);
  // Member 3's bundle does not reach the leader. Of two decisions without it, member 3 hears of the first only.
  cluster.drop = (from, to) => (from === 3 && to === 0) || (to === 3 && late.lastDecided > 0);
  const id = cluster.submit(3, put("left out", "x"));
  for (const key of ["first", "second"]) {
    cluster.run(10);
    cluster.submit(1, put(key, "x"));
  }
  cluster.run(10);
  cluster.drop = () => true;
  cluster.run(3_000);
  cluster.drop = (from, to, bytes) => {
    if (from === 0 || to === 0) return true;
    if (to !== 3 || released.delete(bytes)) return false;
    const { type } = decodeMessage(bytes);
    if (late.regency === 1) return type !== "stop" && type !== "authority";
    // The leader's word that it holds the bundle would make the wait begin then.
    if (type === "heartbeat") return from === 1 && late.lastDecided < 2;
    if (!["sync", "propose", "write", "accept"].includes(type)) return false;
    const copy = bytes.slice();
    released.add(copy);
    agenda.after(type === "sync" ? 250 : 300, () => cluster.send(from, to, copy));
    return true;
  };
  agenda.run(2_000);
  assert.ok(cluster.results.has(id));
  assert.deepEqual(stopReasons(cluster, 2), []);
  assert.equal(late.regency, 2);
});

/**
 * Member 0 leads and leaves out the bundles of some origins until they are so old; it says that it does not hold them.
 * Returns the times that the puts of the origins took.
 */
function underCensor(cluster: TestCluster, origins: readonly number[], holdMs: number): number[] {
  const agenda = new Agenda(cluster);
  const seenAtMs = new Map<string, number>();
  const lies = new Map<number, Extract<Message, { type: "propose" }>>();
  const lie = (message: Extract<Message, { type: "propose" }>) => {
    const value = decodeValue(message.value);
    const kept = new Set<number>();
    const bundles = value.bundles.filter(({ origin, digest }) => {
      const key = toHex(digest);
      seenAtMs.set(key, seenAtMs.get(key) ?? cluster.now);
      if (origins.includes(origin) && cluster.now - seenAtMs.get(key)! < holdMs) kept.add(origin);
      return !kept.has(origin);
    });
    const encoded = encodeValue({ ...value, bundles });
    const digest = valueDigest(testHasher, encoded);
    const statement = writeStatement(cluster.membership.digest, message.regency, message.cid, digest);
    return { ...message, value: encoded, signature: testSigner(0).sign(statement), fast: false };
  };
  cluster.alter = (from, to, bytes) => {
    if (from !== 0) return undefined;
    const message = decodeMessage(bytes);
    if (message.type === "heartbeat") {
      const held = message.held.map((run, origin) => (origins.includes(origin) ? { ...run, seq: 0 } : run));
      return [encodeMessage({ ...message, held })];
    }
    // Its WRITE for what it would have proposed would convict it.
    if (message.type === "shown" || (message.type === "write" && message.regency === 1)) return [];
    if (message.type !== "propose" || message.regency !== 1) return undefined;
    lies.set(message.cid, lies.get(message.cid) ?? lie(message));
    // Values in quick succession, so that it is never slow to propose something.
    agenda.after(10, () => cluster.send(0, to, encodeMessage(lies.get(message.cid)!)));
    return [];
  };
  const asked = new Map<number, number>();
  const tookMs: number[] = [];
  for (let ms = 0; ms < 12_000; ms++) {
    if (ms % 50 === 0)
      asked.set(cluster.submit(origins[(ms / 50) % origins.length]!, put("key", "x")), cluster.now);
    agenda.run(1);
    for (const [id, atMs] of asked) {
      if (!cluster.results.has(id)) continue;
      tookMs.push(cluster.now - atMs);
      asked.delete(id);
    }
  }
  return tookMs;
}

test("a leader that holds requests back is replaced after a few of them, whosever they are", () => {
  for (const [origins, holdMs] of [
    [[1, 2, 3], 1800],
    [[1, 2, 3], 100],
    [[1], 1800],
    [[1], 100],
  ] as const) {
    const cluster = new TestCluster(4, { certifyInstances: 32 });
    cluster.run(200);
    const tookMs = underCensor(cluster, origins, holdMs);
    const what = `${holdMs} ms for ${origins}`;
    assert.equal(cluster.nodes[1]!.replica.regency, 2, what);
    assert.ok(stopReasons(cluster).includes("the leader is slow"), what);
    assert.equal(tookMs.length, 240, "all are answered");
    assert.ok(Math.max(...tookMs) < 600, what);
    assert.ok(
      tookMs.slice(120).every((ms) => ms <= 10),
      "and the others go on at full speed",
    );
  }
});

test("a leader that is slow for one member at a time does not make all of them patient", () => {
  const cluster = new TestCluster();
  const agenda = new Agenda(cluster);
  const released = new Set<Uint8Array>();
  const holdMs = [0, 0, 0, 0];
  const askedAtMs = [0, 0, 0, 0];
  // Member 0 leads, and hears late of the requests of some.
  cluster.drop = (from, to, bytes) => {
    if (to !== 0) return false;
    const { type } = decodeMessage(bytes);
    if (type === "stop") askedAtMs[from] = cluster.now;
    if (type !== "bundle" || holdMs[from] === 0 || released.delete(bytes)) return false;
    released.add(bytes);
    agenda.after(holdMs[from]!, () => cluster.send(from, to, bytes));
    return true;
  };
  const waiting = new Map<number, number>();
  let done = 0;
  const runUntil = (isOver: () => boolean, atMostMs: number) => {
    const since = cluster.now;
    while (!isOver() && cluster.now - since < atMostMs) {
      for (const member of [1, 2, 3]) {
        const id = waiting.get(member);
        if (id !== undefined && !cluster.results.has(id)) continue;
        done += 1;
        waiting.set(member, cluster.submit(member, put(`of${member}`, "x")));
      }
      agenda.run(1);
    }
  };
  const donePerSecond = () => {
    const before = done;
    runUntil(() => false, 2_000);
    return (done - before) / 2;
  };
  cluster.run(50);
  const calm = donePerSecond();
  for (const victim of [1, 2, 3]) {
    for (let time = 0; time < 4; time++) {
      const since = cluster.now;
      holdMs[victim] = 95;
      runUntil(() => askedAtMs[victim]! > since, 1_500);
      holdMs[victim] = 0;
      // Until it asks for no other leader any more.
      const quickSince = cluster.now;
      runUntil(() => cluster.now - Math.max(askedAtMs[victim]!, quickSince) > 500, 1_500);
    }
    runUntil(() => false, 1_000);
  }
  holdMs.fill(80);
  const attacked = donePerSecond();
  assert.ok(attacked > calm / 2, `${attacked} puts a second instead of ${calm}`);
});

test("whoever slows one leader after the other does not make members patient", () => {
  const cluster = new TestCluster();
  const agenda = new Agenda(cluster);
  const released = new Set<Uint8Array>();
  let victim = -1;
  // What comes over a full link comes late, and is not lost.
  cluster.drop = (from, to, bytes) => {
    if (to !== victim || released.delete(bytes)) return false;
    released.add(bytes);
    agenda.after(60, () => cluster.send(from, to, bytes));
    return true;
  };
  const waiting = new Map<number, number>();
  const runUntil = (isOver: () => boolean, atMostMs: number) => {
    const since = cluster.now;
    while (!isOver() && cluster.now - since < atMostMs) {
      for (const member of [0, 1, 2, 3]) {
        const id = waiting.get(member);
        if (id !== undefined && !cluster.results.has(id)) continue;
        waiting.set(member, cluster.submit(member, put(`of${member}`, "x")));
      }
      agenda.run(1);
    }
    return cluster.now - since;
  };
  const regency = () => Math.max(...cluster.nodes.map(({ replica }) => replica.regency));
  cluster.run(50);
  const tookMs: number[] = [];
  for (let time = 0; time < 6; time++) {
    runUntil(() => false, 500);
    const before = regency();
    victim = (before - 1) % 4;
    tookMs.push(runUntil(() => regency() > before, 4_000));
    victim = -1;
  }
  assert.ok(Math.max(...tookMs) < 2 * tookMs[0]!, `replaced after ${tookMs.join(", ")} ms`);
});

test("a member that once asked for another leader has witnesses for a while, and not for ever", () => {
  const cluster = new TestCluster();
  cluster.run(200);
  const stop = { ...new Forge(cluster.membership).stop(1, 2), mayNotVote: false };
  for (const to of [0, 2, 3]) cluster.send(1, to, encodeMessage(stop));
  const handedOver = () => {
    let count = 0;
    cluster.drop = (from, to, bytes) => {
      if (to !== 0 || decodeMessage(bytes).type !== "bundle") return false;
      if (from !== 1) count++;
      return from === 1;
    };
    cluster.submit(1, put("key", "value"));
    // Without witnesses it is handed over, too, but later.
    cluster.run(50);
    cluster.drop = () => false;
    cluster.run(500);
    return count;
  };
  cluster.run(15_000);
  assert.ok(handedOver() > 0);
  cluster.run(6_000);
  assert.equal(handedOver(), 0);
  assert.equal(cluster.nodes[0]!.replica.regency, 1);
});
