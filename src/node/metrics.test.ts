import assert from "node:assert/strict";
import { test } from "node:test";
import type { LinksStats } from "../transport/links.ts";
import type { LaneStats } from "../transport/peer-link.ts";
import { registerLinkMetrics } from "./link-metrics.ts";
import { Metrics, type MetricsSource } from "./metrics.ts";

const LANE: LaneStats = {
  isUp: false,
  sentMessages: 0,
  sentBytes: 0,
  receivedMessages: 0,
  receivedBytes: 0,
  droppedMessages: 0,
  queuedBytes: 0,
  throttled: 0,
  isThrottled: false,
  connects: 0,
};

function sourceOf(names: readonly string[]): MetricsSource {
  const zero = () => 0;
  return {
    members: () => names.map((name, number) => ({ number, name })),
    nameOf: (member) => names[member]!,
    serving: () => false,
    regency: zero,
    clockBehindMs: () => 0,
    certificatesEndAtMs: () => Number.POSITIVE_INFINITY,
    convictions: () => ({ records: [], dissents: [{ member: 0 }], shutOut: new Set<number>() }),
    restraints: () => [{ member: 0, from: "leading" }],
    progress: () => ({ lastDecided: 0, lastExecuted: 0, behind: 0 }),
    pending: zero,
    logBufferedBytes: zero,
    overBudget: () => ({ operation: 0, share: 2 }),
    isLogDirect: () => true,
  };
}

async function figureOf(metrics: Metrics, name: string): Promise<number> {
  return Number(new RegExp(`^${name} (.+)$`, "m").exec(await metrics.text())?.[1]);
}

test("each master that is shut out is one fault less that is tolerated, until it is replaced", async () => {
  const shutOut = new Set<number>();
  const metrics = new Metrics({
    ...sourceOf(["m1", "m2", "m3", "m4", "m5", "m6", "m7"]),
    // Records stay, also of masters that are gone.
    convictions: () => ({ records: [{ member: 9 }], dissents: [{ member: 0 }], shutOut }),
  });
  assert.equal(await figureOf(metrics, "kmmr_faults_tolerated"), 2);
  shutOut.add(3);
  assert.equal(await figureOf(metrics, "kmmr_faults_tolerated"), 1);
  shutOut.add(5);
  assert.equal(await figureOf(metrics, "kmmr_faults_tolerated"), 0);
  shutOut.clear();
  assert.equal(await figureOf(metrics, "kmmr_faults_tolerated"), 2);
});

test("a damaged state and another execution are counted, and their mending is not", async () => {
  const metrics = new Metrics(sourceOf(["m1"]));
  assert.equal(await figureOf(metrics, "kmmr_state_damage_total"), 0);
  metrics.trace({ kind: "damaged", cid: 8, what: "a record is missing", differences: [] });
  assert.equal(await figureOf(metrics, "kmmr_state_damage_total"), 1);
  metrics.trace({ kind: "diverged", cid: 9, operations: [], sinceBeginning: false });
  metrics.trace({ kind: "mended", cid: 16, differences: [] });
  assert.equal(await figureOf(metrics, "kmmr_state_damage_total"), 2);
});

test("every series is there before anything has happened, and shows what the links count", async (context) => {
  const names = ["m1", "m2"];
  const metrics = new Metrics(sourceOf(names));
  let stats: LinksStats = {
    peers: [{ index: 1, isUp: false, vote: LANE, bulk: LANE, malformedMessages: 0 }],
    refusedConnections: 0,
    unprovenConnections: 0,
    failedHandshakes: 0,
    unknownKeys: 0,
    malformedFrames: 0,
    oversizedMessages: 0,
  };
  const nameOf = (index: number) => names[index]!;
  registerLinkMetrics(metrics.registry, {
    nameOf,
    stats: () => stats,
    budgets: () => ({ refusedWork: 3, logReadsUsedUp: 0 }),
  });
  const lines = new Set((await metrics.text()).split("\n"));
  for (const line of [
    "kmmr_stops_total 0",
    'kmmr_operations_over_budget_total{budget="operation"} 0',
    'kmmr_operations_over_budget_total{budget="share"} 2',
    'kmmr_misbehaviour_total{member="m2",fault="untrue"} 0',
    'kmmr_complaints_total{member="m2",duty="voting"} 0',
    'kmmr_transfers_total{phase="failed"} 0',
    "kmmr_peer_connections_refused_total 0",
    'kmmr_convicted{member="m1"} 0',
    'kmmr_dissented{member="m1"} 1',
    'kmmr_dissented{member="m2"} 0',
    'kmmr_restrained{member="m1",from="leading"} 1',
    'kmmr_restrained{member="m2",from="fast_path"} 0',
    "kmmr_faults_tolerated 0",
    "kmmr_peer_unknown_keys_total 0",
    "kmmr_peer_malformed_frames_total 0",
    "kmmr_log_direct_writes 1",
    'kmmr_link_throttled_total{member="m2",lane="vote"} 0',
    'kmmr_link_dropped_messages_total{member="m2",lane="bulk"} 0',
    'kmmr_link_log_reads_throttled_total{member="m2"} 0',
    'kmmr_link_refused_work_total{member="m2"} 3',
    'etcd_network_peer_sent_bytes_total{To="m2"} 0',
  ]) {
    assert.ok(lines.has(line), line);
  }
  stats = {
    ...stats,
    unknownKeys: 5,
    malformedFrames: 6,
    peers: [
      {
        index: 1,
        isUp: true,
        malformedMessages: 7,
        vote: { ...LANE, sentBytes: 2, droppedMessages: 1 },
        bulk: { ...LANE, sentBytes: 40, droppedMessages: 8, throttled: 1 },
      },
    ],
  };
  metrics.trace({ kind: "complaint", member: 1, duty: "leading", what: "the leader is silent" });
  const text = await metrics.text();
  assert.match(text, /^kmmr_complaints_total\{member="m2",duty="leading"\} 1$/m);
  assert.equal(metrics.complaints.recent()[0]?.what, "the leader is silent");
  const laterMs = performance.now() + 61_000;
  context.mock.method(performance, "now", () => laterMs);
  assert.deepEqual(metrics.complaints.recent(), []);
  assert.match(text, /^kmmr_peer_unknown_keys_total 5$/m);
  assert.match(text, /^kmmr_peer_malformed_frames_total 6$/m);
  assert.match(text, /^kmmr_link_throttled_total\{member="m2",lane="bulk"\} 1$/m);
  assert.match(text, /^etcd_network_peer_sent_bytes_total\{To="m2"\} 42$/m);
  assert.match(text, /^etcd_network_peer_sent_failures_total\{To="m2"\} 9$/m);
  assert.match(text, /^etcd_network_peer_received_failures_total\{From="m2"\} 7$/m);
  assert.match(text, /^kmmr_link_up\{member="m2"\} 1$/m);
});
