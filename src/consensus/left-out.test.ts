import assert from "node:assert/strict";
import { test } from "node:test";
import { Agenda } from "../replica/testing/agenda.ts";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { decodeMessage } from "./messages.ts";
import { REQUESTS_HALVE_MS } from "./patience.ts";

const ofAgreement = ["propose", "write", "accept", "decisions", "decisionClaim", "value", "bundle"];

for (const certifyInstances of [1, 32]) {
  const kind = certifyInstances === 1 ? "ordinary" : "fast";
  test(`a member that the leader leaves out votes with the others in ${kind} instances, and waits no longer`, () => {
    const cluster = new TestCluster(4, { certifyInstances });
    cluster.run(50);
    cluster.alter = (from, to, bytes) =>
      from === 0 && to === 3 && ofAgreement.includes(decodeMessage(bytes).type) ? [] : undefined;
    const waits: number[] = [];
    for (let i = 0; i < 20; i++) {
      // Also what the leader's own clients write: its bundles do not come here either.
      const ids = [cluster.submit(3, put("key", `${i}`)), cluster.submit(0, put("other", `${i}`))];
      const since = cluster.now;
      while (!ids.every((id) => cluster.results.has(id))) cluster.run(1);
      waits.push(cluster.now - since);
    }
    // The first time it waits a moment, as for any message that is late.
    assert.ok(Math.max(...waits.slice(1)) <= 15, `${waits}`);
    assert.equal(cluster.nodes[3]!.replica.regency, 1);
  });
}

test("a member that gets each PROPOSE late does not hold up the others, who need its vote", () => {
  const cluster = new TestCluster();
  cluster.run(50);
  const late: { readonly atMs: number; readonly bytes: Uint8Array }[] = [];
  cluster.alter = (from, to, bytes) => {
    const { type } = decodeMessage(bytes);
    if (from !== 0 || !ofAgreement.includes(type) || type === "bundle") return undefined;
    if (type !== "propose") return [];
    if (to !== 3) return undefined;
    late.push({ atMs: cluster.now + 18, bytes });
    return [];
  };
  const waits: number[] = [];
  for (let i = 0; i < 20; i++) {
    const id = cluster.submit(1, put("key", `${i}`));
    const since = cluster.now;
    while (!cluster.results.has(id)) {
      while (late.length > 0 && late[0]!.atMs <= cluster.now) cluster.send(0, 3, late.shift()!.bytes);
      cluster.run(1);
    }
    waits.push(cluster.now - since);
  }
  assert.ok(Math.max(...waits.slice(4)) <= 12, `${waits}`);
});

test("a member that the leader leaves out keeps up, however fast the others decide", () => {
  const done = (isLeftOut: boolean) => {
    const cluster = new TestCluster(4, { certifyInstances: 32 });
    cluster.run(50);
    cluster.alter = (from, to, bytes) =>
      isLeftOut && from === 0 && to === 3 && ofAgreement.includes(decodeMessage(bytes).type) ? [] : undefined;
    const waiting = [0, 1, 2, 3].map((member) => cluster.submit(member, put(`of${member}`, "x")));
    let count = 0;
    for (let ms = 0; ms < 1_000; ms++) {
      cluster.run(1);
      for (const [member, id] of waiting.entries()) {
        if (!cluster.results.has(id)) continue;
        if (member === 3) count++;
        waiting[member] = cluster.submit(member, put(`of${member}`, "x"));
      }
    }
    return count;
  };
  const [calm, attacked] = [done(false), done(true)];
  assert.ok(attacked > 0.8 * calm, `${attacked} puts instead of ${calm}`);
});

test("a member that is left out for long does not wait for the PROPOSE anew when the voters' help runs out", () => {
  const cluster = new TestCluster();
  cluster.run(50);
  let askedAtMs = 0;
  cluster.alter = (from, to, bytes) => {
    const { type } = decodeMessage(bytes);
    if (from === 3 && type === "valueRequest") askedAtMs = cluster.now;
    return from === 0 && to === 3 && ofAgreement.includes(type) ? [] : undefined;
  };
  const settledAtMs = cluster.now + 500;
  let longestMs = 0;
  while (cluster.now < settledAtMs + REQUESTS_HALVE_MS) {
    const id = cluster.submit(3, put("key", "x"));
    const since = cluster.now;
    while (!cluster.results.has(id)) cluster.run(1);
    if (since > settledAtMs) longestMs = Math.max(longestMs, cluster.now - since);
  }
  assert.ok(askedAtMs > settledAtMs, "the help never ran out");
  assert.ok(longestMs <= 15, `${longestMs} ms`);
});

test("a member that is left out answers its clients after a transfer, however little the others keep", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 4 });
  cluster.run(50);
  cluster.kill(3);
  cluster.alter = (from, to, bytes) =>
    from === 0 && to === 3 && ofAgreement.includes(decodeMessage(bytes).type) ? [] : undefined;
  const ids: number[] = [];
  for (let i = 0; i < 1_500; i++) {
    if (i === 200) cluster.start(3);
    if (i >= 500 && i % 10 === 0) ids.push(cluster.submit(3, put("own", `${i}`)));
    cluster.submit(1, put("key", `${i}`));
    cluster.run(3);
  }
  const answered = ids.filter((id) => typeof cluster.results.get(id) === "object").length;
  assert.ok(answered > ids.length / 2, `${answered} of ${ids.length}`);
});

test("a leader that hides its own bundles from a member whose vote is needed costs the others nothing by that", () => {
  const written = (isHidden: boolean) => {
    const cluster = new TestCluster(4, { certifyInstances: 32 });
    cluster.run(50);
    cluster.drop = (from, to, bytes) => {
      const { type } = decodeMessage(bytes);
      return (
        from === 0 && (type === "accept" || type === "write" || (isHidden && to === 3 && type === "bundle"))
      );
    };
    let count = 0;
    for (const untilMs = cluster.now + 1_000; cluster.now < untilMs; count++) {
      cluster.submit(0, put("own", "v"));
      const id = cluster.submit(1, put("key", "v"));
      while (!cluster.results.has(id)) cluster.run(1);
    }
    return count;
  };
  const [hidden, shown] = [written(true), written(false)];
  assert.ok(hidden > 0.9 * shown, `${hidden} against ${shown}`);
});

test("voters hand on none of the leader's bundles that it has not signed", () => {
  const cluster = new TestCluster(4, { certifyInstances: 32 });
  cluster.run(50);
  let isSigned = true;
  const handedOn = { signed: 0, unsigned: 0 };
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes);
    if (message.type !== "bundle" || (from === 0 && to !== 3 && isSigned)) return undefined;
    if (from === 0) return to === 3 ? [] : [bytes.slice().fill(0, -64)];
    return undefined;
  };
  cluster.observe = (member, output) => {
    if (output.type !== "send" || output.to !== 3 || output.lane !== "vote" || member === 0) return;
    if (decodeMessage(output.bytes).type !== "bundle") return;
    handedOn[output.bytes.subarray(-64).some((byte) => byte > 0) ? "signed" : "unsigned"]++;
  };
  cluster.drop = (from, _to, bytes) => from === 0 && ["accept", "write"].includes(decodeMessage(bytes).type);
  for (let i = 0; i < 15; i++) {
    isSigned = i < 14;
    cluster.submit(0, put("own", "v"));
    cluster.run(60);
  }
  assert.ok(handedOn.signed > 0);
  assert.equal(handedOn.unsigned, 0);
});

test("a large one crosses that member's link once", () => {
  const cluster = new TestCluster(4, { certifyInstances: 32 });
  const agenda = new Agenda(cluster);
  agenda.run(50);
  let copies = 0;
  cluster.alter = (from, to, bytes) => {
    const { type } = decodeMessage(bytes);
    if (from === 0)
      return type === "accept" || type === "write" || (to === 3 && type === "bundle") ? [] : undefined;
    if (type !== "bundle") return undefined;
    copies++;
    agenda.after(10, () => cluster.send(from, to, bytes));
    return [];
  };
  for (let i = 0; i < 16; i++) {
    copies = 0;
    cluster.submit(0, put("own", "v".repeat(17_000)));
    agenda.run(80);
  }
  assert.equal(copies, 1);
});

test("a leader that gives its own small bundles to one follower only is replaced", () => {
  const cluster = new TestCluster(4, { certifyInstances: 32 });
  cluster.run(50);
  const liar = cluster.nodes[0]!.replica;
  cluster.drop = (from, to, bytes) =>
    from === 0 &&
    to !== (liar.lastDecided % 2 === 0 ? 1 : 3) &&
    ["bundle", "decisions"].includes(decodeMessage(bytes).type);
  let id: number | undefined;
  for (let ms = 0; ms < 4_000 && cluster.nodes[2]!.replica.regency === 1; ms++) {
    if (id === undefined || cluster.results.has(id)) id = cluster.submit(0, put("own", "v"));
    cluster.run(1);
  }
  assert.equal(cluster.nodes[2]!.replica.regency, 2);
});
