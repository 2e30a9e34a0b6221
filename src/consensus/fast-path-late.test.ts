/** What becomes of a fast instance that not everybody could decide: nobody waits for a leader change in vain. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Agenda } from "../replica/testing/agenda.ts";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import { Solo } from "../replica/testing/solo.ts";
import { decodeLogEntry } from "./log-records.ts";
import { decodeMessage, decodeStopDataBody, type StopDataBody } from "./messages.ts";
import { DEFAULT_OPTIONS } from "./options.ts";
import { decodeValue } from "./value.ts";

const { fastWaitMs, leaderUnlinkedTimeoutMs } = DEFAULT_OPTIONS;
const FAST = { certifyInstances: 32 };

interface Decision {
  readonly member: number;
  readonly cid: number;
  readonly regency: number;
  readonly afterMs: number;
}

/** A cluster that serves, and what its members decide from then on. */
function deciding(): { cluster: TestCluster; decisions: Decision[] } {
  const cluster = new TestCluster(4, FAST);
  cluster.run(100);
  const beganMs = cluster.now;
  const decisions: Decision[] = [];
  cluster.observe = (member, output) => {
    if (output.type !== "trace" || output.event.kind !== "decided") return;
    const { cid, regency } = output.event;
    decisions.push({ member, cid, regency, afterMs: cluster.now - beganMs });
  };
  return { cluster, decisions };
}

/** Loses the WRITEs and ACCEPTs of one member to all but one. */
function votesToOneOnly(cluster: TestCluster, from: number, favoured: number): void {
  cluster.drop = (sender, to, bytes) =>
    sender === from && to !== favoured && ["write", "accept"].includes(decodeMessage(bytes).type);
}

test("a follower dies when its WRITE has reached the leader alone: the leader helps the others on", () => {
  const { cluster, decisions } = deciding();
  votesToOneOnly(cluster, 3, 0);
  cluster.submit(2, put("k", "v"));
  cluster.run(4);
  cluster.kill(3);
  cluster.run(fastWaitMs + 20);
  const deciders = decisions.filter(({ cid }) => cid === 1).map(({ member }) => member);
  assert.deepEqual(deciders.sort(), [0, 1, 2, 3]);
  assert.ok(decisions.every(({ regency }) => regency === 1));
});

for (const decider of [1, 2, 3]) {
  test(`member ${decider} alone decides, the leader dies: the next regency decides it for all`, () => {
    const { cluster, decisions } = deciding();
    cluster.drop = (_, to, bytes) => {
      const message = decodeMessage(bytes);
      return to !== decider && message.type === "write" && message.regency === 1;
    };
    cluster.submit(2, put("k", "v"));
    cluster.run(4);
    assert.deepEqual(
      decisions.map(({ member }) => member),
      [decider],
    );
    cluster.kill(0);
    cluster.run(leaderUnlinkedTimeoutMs + 50);
    const late = decisions.slice(1).map(({ member, regency }) => [member, regency]);
    assert.deepEqual(
      late.sort(),
      [1, 2, 3].filter((member) => member !== decider).map((member) => [member, 2]),
    );
  });
}

test("a member whose votes reach the leader alone slows the others down for a while only", () => {
  const { cluster, decisions } = deciding();
  votesToOneOnly(cluster, 3, 0);
  for (let i = 0; i < 24; i++) {
    cluster.submit(2, put(`k${i}`, "v"));
    cluster.run(60);
  }
  const at = (cid: number, member: number) =>
    decisions.find((decision) => decision.cid === cid && decision.member === member)!.afterMs;
  const lastDecided = Math.max(...decisions.filter(({ member }) => member === 1).map(({ cid }) => cid));
  const behindMs = Array.from({ length: lastDecided }, (_, i) => at(i + 1, 1) - at(i + 1, 0));
  assert.ok(behindMs[0]! >= fastWaitMs, "the others wait for the missing WRITE at first");
  const slow = behindMs.filter((ms) => ms > 5).length;
  assert.ok(slow < lastDecided / 2, `${slow} of ${lastDecided} instances were slow`);
});

for (const kind of ["ACCEPT", "logged WRITE"] as const) {
  test(`${kind} that is given again, and not on disk yet, takes nothing back from answers to fences`, () => {
    const solo = new Solo({ options: kind === "ACCEPT" ? { certifyInstances: 1 } : FAST });
    const { forge } = solo;
    const bundle = forge.bundle(0, 1);
    const value = forge.value([bundle]);
    const named = () => {
      solo.forget();
      solo.receive(0, { type: "fence", nonce: 1 });
      return solo.said("fenceReply")[0]!.accepted;
    };
    const writes = (regency: number) => {
      for (const member of [1, 2]) solo.receive(member, forge.write(member, regency, 1, value.digest));
    };
    assert.equal(named(), 0);
    solo.receive(0, bundle.message, forge.propose(1, value, { fast: true }));
    if (kind === "ACCEPT") writes(1);
    assert.equal(named(), 1);
    const authority = forge.authority(2, [0, 1, 2]);
    solo.receive(0, { type: "authority", authority });
    const report =
      kind === "ACCEPT"
        ? { claims: [forge.claim([0, 1, 2], 1, 1, value.digest)] }
        : { logged: [{ cid: 1, regency: 1, digest: value.digest }] };
    const reports = [0, 1, 2].map((member) => [member, forge.stopData(member, 2, report)] as const);
    solo.receive(1, forge.sync(authority, reports));
    solo.diskStalls = true;
    solo.receive(1, forge.propose(2, value, { authority, fast: true }));
    writes(2);
    assert.equal(named(), 1);
  });
}

test("a certificate in the log counts though the log has lost the instance that its state stands at", () => {
  const cluster = new TestCluster(4, { certifyInstances: 4 });
  cluster.run(100);
  for (let i = 1; i <= 45; i++) {
    cluster.submit(2, put(`k${i}`, "v"));
    cluster.run(20);
  }
  cluster.kill(3);
  const node = cluster.nodes[3]!;
  const lost = node.log.find(({ record }) => {
    const entry = decodeLogEntry(record);
    return entry.type === "write" && entry.cid === 45;
  })!;
  node.log = node.log.filter(({ sequence }) => sequence < lost.sequence);
  const reports: StopDataBody[] = [];
  cluster.observe = (member, output) => {
    if (member !== 3 || output.type !== "send") return;
    const message = decodeMessage(output.bytes);
    if (message.type === "stopData") reports.push(decodeStopDataBody(message.body));
  };
  cluster.start(3);
  cluster.kill(0);
  cluster.run(leaderUnlinkedTimeoutMs + 50);
  // It is looked for at the 40th decision, when the ACCEPTs for that are not yet there.
  assert.equal(reports[0]?.decided?.cid, 36);
  assert.deepEqual(
    reports[0].logged.map(({ cid }) => cid),
    [37, 38, 39, 40, 41, 42, 43, 44],
  );
});

test("a follower that is late only where one master's clients wait does not hide that among writes of its own", () => {
  const [victim, liar] = [1, 3];
  const cluster = new TestCluster(4, FAST);
  const agenda = new Agenda(cluster);
  agenda.run(300);
  let victimsCid = 0;
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (
      message.type === "propose" &&
      decodeValue(message.value).bundles.some(({ origin }) => origin === victim)
    )
      victimsCid = message.cid;
    if (from !== liar || to !== victim || message.type !== "write" || message.cid !== victimsCid)
      return undefined;
    agenda.after(fastWaitMs - 2, () => cluster.send(from, to, bytes));
    return [];
  };
  const writeAt = (member: number): number => {
    const [id, sinceMs] = [cluster.submit(member, put("k", "v")), cluster.now];
    while (!cluster.results.has(id)) agenda.run(1);
    return cluster.now - sinceMs;
  };
  const count = 100;
  let waitedMs = 0;
  for (let i = 0; i < count; i++) {
    waitedMs += writeAt(victim);
    for (let own = 0; own < 6; own++) writeAt(liar);
  }
  assert.ok(waitedMs / count < 10, `${waitedMs / count} ms for a write`);
});

for (const [target, lateTo] of [
  [1, "that master"],
  [0, "the leader"],
] as const) {
  test(`nor where it is late to ${lateTo} in the instance behind which they wait`, () => {
    const [victim, liar] = [1, 3];
    const cluster = new TestCluster(4, FAST);
    const agenda = new Agenda(cluster);
    agenda.run(300);
    let isDue = false;
    let victimsCid = 0;
    cluster.alter = (from, to, bytes) => {
      const message = decodeMessage(bytes);
      if (from === victim && to === liar && message.type === "bundle") agenda.after(1, () => (isDue = true));
      if (
        message.type === "propose" &&
        decodeValue(message.value).bundles.some(({ origin }) => origin === victim)
      )
        victimsCid = message.cid;
      if (from !== liar || to !== target || message.type !== "write" || !isDue) return undefined;
      isDue = false;
      if (message.cid === victimsCid) return undefined;
      agenda.after(fastWaitMs - 2, () => cluster.send(from, to, bytes));
      return [];
    };
    const step = () => {
      cluster.submit(liar, { type: "noop" });
      agenda.run(1);
    };
    const count = 60;
    let waitedMs = 0;
    for (let i = 0; i < count; i++) {
      const id = cluster.submit(victim, put("k", "v"));
      for (; !cluster.results.has(id); waitedMs++) step();
      for (let ms = 0; ms < 60 + (i % 5); ms++) step();
    }
    assert.ok(waitedMs / count < 11, `${waitedMs / count} ms for a write`);
  });
}

for (const isCertified of [false, true]) {
  test(`a liar that has asked the others for their DECIDED does not keep it from a member that lacks its WRITE${isCertified ? ", nor by a certificate" : ""}`, () => {
    const [LIAR, VICTIM] = [3, 1];
    const { cluster, decisions } = deciding();
    const agenda = new Agenda(cluster);
    const forge = new Forge(cluster.membership);
    cluster.alter = (from, to, bytes) => {
      const message = decodeMessage(bytes.slice());
      if (from !== LIAR || message.type === "heartbeat") return undefined;
      if (message.type !== "write" || to === VICTIM) return [];
      const { cid, digest } = message;
      agenda.after(2, () => {
        cluster.send(LIAR, to, { type: "acceptRequest", cid });
        cluster.send(LIAR, to, forge.decided(LIAR, cid, digest));
        if (isCertified) cluster.send(LIAR, to, { type: "decisionsRequest", from: cid });
      });
      return undefined;
    };
    cluster.submit(2, put("k", "v"));
    agenda.run(fastWaitMs + 20);
    assert.ok(decisions.some(({ member }) => member === VICTIM));
  });
}
