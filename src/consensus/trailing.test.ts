/** A lying leader leaves one member to a slow link, so that it is always a few instances behind. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Links } from "../replica/testing/links.ts";
import type { Core } from "./core.ts";
import { decodeMessage } from "./messages.ts";

const [LEADER, NEAR, FAR, TRAILING] = [0, 1, 2, 3];

/**
 * Three members have a client each that writes in turn.
 *
 * @param told what the leader sends to the one that trails
 * @param deafMs for how long it ignores that one's bundles
 * @param value what that one writes
 */
function run(slowLinkMs: number, told: string[], deafMs: number, value = "v") {
  const cluster = new TestCluster(4, { certifyInstances: 32 });
  const links = new Links(cluster, (from, to) => (from + to === FAR + TRAILING ? 1 + slowLinkMs : 1));
  links.keepsBack = (from, to, bytes) => {
    if (from === LEADER && to === TRAILING) return !told.includes(decodeMessage(bytes).type);
    if (deafMs === 0 || from !== TRAILING || to !== LEADER || decodeMessage(bytes).type !== "bundle")
      return false;
    links.agenda.after(deafMs, () => cluster.send(from, to, bytes));
    return true;
  };
  links.agenda.run(300);
  const asked = new Map<number, number>();
  let count = 0;
  for (let ms = 0; ms < 2_500; ms++, links.agenda.run(1)) {
    for (const member of [LEADER, NEAR, TRAILING]) {
      if (asked.has(member) && !cluster.results.has(asked.get(member)!)) continue;
      asked.set(member, cluster.submit(member, put("key", member === TRAILING ? value : "v")));
      if (member === TRAILING && ms >= 1_500) count++;
    }
  }
  const isWitnessed = () =>
    [NEAR, FAR].some((member) => {
      const { change } = cluster.nodes[member]!.replica.seat as Core;
      return (change.neglects.get(TRAILING)?.witnessedUntilMs ?? 0) > 0;
    });
  return { writeMs: 1_000 / count, isWitnessed, cluster, links };
}

test("a member that is kept behind gets witnesses without asking, where its bundles wait", () => {
  const { writeMs } = run(10, ["heartbeat", "propose"], 90);
  assert.ok(writeMs < 25, `${writeMs} ms`);
});

test("so does one whose bundles are large", () => {
  const { writeMs } = run(10, ["heartbeat", "propose"], 90, "v".repeat(17_000));
  assert.ok(writeMs < 50, `${writeMs} ms`);
});

test("the next leader does not inherit the witnesses", () => {
  const { isWitnessed, cluster, links } = run(10, ["heartbeat", "propose"], 90);
  assert.ok(isWitnessed());
  cluster.kill(LEADER);
  links.agenda.run(2_000);
  assert.equal(cluster.nodes[FAR]!.replica.regency, 2);
  assert.ok(!isWitnessed());
});

test("one that is left out, and more than eight instances behind, waits for its slow link only once", () => {
  const { writeMs, isWitnessed } = run(40, ["heartbeat", "bundle"], 0);
  assert.ok(writeMs < 55, `${writeMs} ms`);
  assert.ok(!isWitnessed(), "nobody checks its signatures for that alone");
});
