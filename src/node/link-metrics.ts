/**
 * Figures of the links between masters: who sends how much, and what was refused, slowed down or dropped. They are read
 * from the links' own counters at each scrape, so every series is there from the start.
 */
import type { Registry } from "prom-client";
import type { Sample } from "../base/duration-histogram.ts";
import { registerComputed } from "../gateway/metrics.ts";
import type { BudgetCounts } from "../replica/overview.ts";
import type { LinksStats } from "../transport/links.ts";
import type { LaneStats, PeerStats } from "../transport/peer-link.ts";

export interface LinkMetricsSource {
  /** Name of a member by its index. */
  readonly nameOf: (index: number) => string;
  readonly stats: () => LinksStats;
  readonly budgets: (index: number) => BudgetCounts;
}

type Figure<T> = readonly [name: string, help: string, read: (stats: T) => number];

/** Of all connections to the peer port. */
const PORT_COUNTERS: readonly Figure<LinksStats>[] = [
  [
    "kmmr_peer_connections_refused_total",
    "Connections to the peer port turned away at once: too many that had proved nothing, or too fast.",
    (stats) => stats.refusedConnections,
  ],
  [
    "kmmr_peer_handshakes_failed_total",
    "Connections to the peer port that failed in TLS, took too long, or did not speak the protocol.",
    (stats) => stats.failedHandshakes,
  ],
  [
    "kmmr_peer_unknown_keys_total",
    "Connections, either way, whose other end showed a key that is no master's.",
    (stats) => stats.unknownKeys,
  ],
  [
    "kmmr_peer_malformed_frames_total",
    "Connections of masters that were closed because their frames, or too many of their messages, could not be read.",
    (stats) => stats.malformedFrames,
  ],
  [
    "kmmr_peer_oversized_messages_total",
    "Own messages that were not sent because no lane takes their size: a fault of this program.",
    (stats) => stats.oversizedMessages,
  ],
];

/** Of one lane to one master. */
const LANE_COUNTERS: readonly Figure<LaneStats>[] = [
  ["kmmr_link_sent_messages_total", "Messages sent to a master.", (lane) => lane.sentMessages],
  ["kmmr_link_received_messages_total", "Messages received from a master.", (lane) => lane.receivedMessages],
  [
    "kmmr_link_dropped_messages_total",
    "Messages to a master that were dropped: it was away or too slow.",
    (lane) => lane.droppedMessages,
  ],
  [
    "kmmr_link_throttled_total",
    "Times a master was not listened to for a moment because it had sent too much.",
    (lane) => lane.throttled,
  ],
  ["kmmr_link_connects_total", "Times a lane to a master was connected.", (lane) => lane.connects],
];

const both = (read: (lane: LaneStats) => number) => (peer: PeerStats) => read(peer.vote) + read(peer.bulk);

/** Registers them all. */
export function registerLinkMetrics(registry: Registry, source: LinkMetricsSource): void {
  const { nameOf, stats, budgets } = source;
  const perPeer = (label: string, read: (peer: PeerStats) => number) => (): Sample[] =>
    stats().peers.map((peer) => ({ labels: { [label]: nameOf(peer.index) }, value: read(peer) }));
  const register = (type: "counter" | "gauge", name: string, help: string, samples: () => Sample[]) =>
    registerComputed(registry, { name, help, type, samples });

  for (const [name, help, read] of PORT_COUNTERS) {
    register("counter", name, help, () => [{ labels: {}, value: read(stats()) }]);
  }
  for (const [name, help, read] of LANE_COUNTERS) {
    register("counter", name, help, () =>
      stats().peers.flatMap((peer) =>
        (["vote", "bulk"] as const).map((lane) => ({
          labels: { member: nameOf(peer.index), lane },
          value: read(peer[lane]),
        })),
      ),
    );
  }
  register(
    "counter",
    "kmmr_link_refused_work_total",
    "Messages of a master that were not looked at because it had caused too much work.",
    perPeer("member", (peer) => budgets(peer.index).refusedWork),
  );
  register(
    "counter",
    "kmmr_link_log_reads_throttled_total",
    "Times that a master or learner used up its share of old decisions from the log; its next question waits.",
    perPeer("member", (peer) => budgets(peer.index).logReadsUsedUp),
  );
  register(
    "counter",
    "kmmr_link_malformed_messages_total",
    "Messages of a master that could not be read.",
    perPeer("member", (peer) => peer.malformedMessages),
  );
  register(
    "gauge",
    "kmmr_link_up",
    "1 while both lanes to a master are connected.",
    perPeer("member", (peer) => (peer.isUp ? 1 : 0)),
  );
  register(
    "gauge",
    "kmmr_link_queued_bytes",
    "Bytes that wait for a master to take them.",
    perPeer(
      "member",
      both((lane) => lane.queuedBytes),
    ),
  );
  // Under etcd's names, for its boards.
  register(
    "counter",
    "etcd_network_peer_sent_bytes_total",
    "The total number of bytes sent to peers.",
    perPeer(
      "To",
      both((lane) => lane.sentBytes),
    ),
  );
  register(
    "counter",
    "etcd_network_peer_received_bytes_total",
    "The total number of bytes received from peers.",
    perPeer(
      "From",
      both((lane) => lane.receivedBytes),
    ),
  );
  register(
    "counter",
    "etcd_network_peer_sent_failures_total",
    "The total number of send failures from peers.",
    perPeer(
      "To",
      both((lane) => lane.droppedMessages),
    ),
  );
  register(
    "counter",
    "etcd_network_peer_received_failures_total",
    "The total number of receive failures from peers.",
    perPeer("From", (peer) => peer.malformedMessages),
  );
}
