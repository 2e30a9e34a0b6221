/**
 * Figures of agreement, log and process for Prometheus; the door adds its own to the same registry. Names are etcd's
 * where the meaning is the same, so that its boards and alerts go on working; what only KmMR has starts with kmmr_.
 */
import { Counter, collectDefaultMetrics, Gauge, Registry } from "prom-client";
import { DurationHistogram } from "../base/duration-histogram.ts";
import { DUTIES, FAULT_KINDS } from "../consensus/fault.ts";
import { faultsTolerated } from "../consensus/membership.ts";
import { type ComputedMetric, registerComputed } from "../gateway/metrics.ts";
import type { TraceEvent } from "../replica/contract.ts";
import { RESTRAINTS, type Restraint } from "../replica/overview.ts";
import { Complaints } from "./complaints.ts";

/** What is asked of the process when Prometheus scrapes: nothing of it is kept up to date in between. */
export interface MetricsSource {
  /** Those of the view in force. */
  members(): readonly { readonly number: number; readonly name: string }[];
  /** Name of the master that has, or had, this number. */
  nameOf(member: number): string;
  serving(): boolean;
  regency(): number;
  /** By how much the clock of this machine is behind those of the others (below 0: ahead). */
  clockBehindMs(): number;
  /** When the first certificate of the client port ends, in ms since 1970. */
  certificatesEndAtMs(): number;
  progress(): {
    readonly lastDecided: number;
    readonly lastExecuted: number;
    /** Instances that others have decided and that are not executed here. */
    readonly behind: number;
  };
  pending(): number;
  /** Members that were caught, and those of them that are shut out. */
  convictions(): {
    readonly records: readonly { readonly member: number }[];
    readonly dissents: readonly { readonly member: number }[];
    readonly shutOut: ReadonlySet<number>;
  };
  restraints(): readonly Restraint[];
  /** Bytes of records that are not durable yet. */
  logBufferedBytes(): number;
  isLogDirect(): boolean;
  /** Operations that execution has refused, by budget. */
  overBudget(): Readonly<Record<string, number>>;
}

/** etcd's buckets of the log sync: 1 ms doubling to 8 s, and three finer ones for fast disks. */
const SYNC_BOUNDS_S = [0.000125, 0.00025, 0.0005, ...Array.from({ length: 14 }, (_, i) => 0.001 * 2 ** i)];
/** As etcd has them. */
const ROUND_TRIP_BOUNDS_S = Array.from({ length: 16 }, (_, i) => 0.0001 * 2 ** i);

/** Each sample wakes the process up, also when it has nothing to do. */
const EVENT_LOOP_SAMPLE_INTERVAL_MS = 100;

/** All figures of one process. */
export class Metrics {
  readonly registry = new Registry();
  readonly complaints = new Complaints();
  readonly #leaderChanges = this.#counter("etcd_server_leader_changes_seen_total", "Leader changes seen.");
  readonly #failed = this.#counter("etcd_server_proposals_failed_total", "Requests that got no agreement.");
  readonly #stops = this.#counter(
    "kmmr_stops_total",
    "Times this master asked for another leader; its log says why.",
  );
  readonly #misbehaviour = this.#counter(
    "kmmr_misbehaviour_total",
    "What another master did that no correct one does, by kind.",
    ["member", "fault"],
  );
  readonly #complained = this.#counter(
    "kmmr_complaints_total",
    "Times that another master led badly, gave no vote in 64 ballots in a row, or kept sending too much.",
    ["member", "duty"],
  );
  readonly #transfers = this.#counter("kmmr_transfers_total", "State transfers, by phase.", ["phase"]);
  readonly #slowTurns = this.#counter(
    "kmmr_slow_turns_total",
    "Turns of the event loop of more than 100 ms.",
  );
  readonly #damage = this.#counter(
    "kmmr_state_damage_total",
    "Times that the state of this master turned out wrong; it is mended by itself.",
  );
  readonly #checkedAt = new Gauge({
    name: "kmmr_state_checked_timestamp_seconds",
    help: "When this master had looked at all of its state and found it right; 0 for never since its start.",
    registers: [this.registry],
  });
  #fast = 0;
  readonly #sync = new DurationHistogram(SYNC_BOUNDS_S);
  readonly #stateWrites = new DurationHistogram(SYNC_BOUNDS_S);
  /** By the names of masters. */
  readonly #roundTrips = new Map<string, DurationHistogram>();
  readonly #source: MetricsSource;
  #leader: number | undefined;

  constructor(source: MetricsSource) {
    this.#source = source;
    // A series that begins with its first event hides that event from every rate and alert.
    this.#beginSeries();
    for (const phase of ["start", "done", "failed"]) this.#transfers.inc({ phase }, 0);
    registerComputed(this.registry, {
      name: "etcd_disk_wal_fsync_duration_seconds",
      help: "Duration of one sync of the log.",
      type: "histogram",
      samples: (name) => this.#sync.samples(name),
    });
    registerComputed(this.registry, {
      name: "etcd_disk_backend_commit_duration_seconds",
      help: "Duration of one write of the state, which nobody waits for: the log has it already.",
      type: "histogram",
      samples: (name) => this.#stateWrites.samples(name),
    });
    registerComputed(this.registry, {
      name: "etcd_network_peer_round_trip_time_seconds",
      help: "How long a master takes to answer a question of this one; looked at once a second while there are reads.",
      type: "histogram",
      samples: (name) => [...this.#roundTrips].flatMap(([To, histogram]) => histogram.samples(name, { To })),
    });
    registerComputed(this.registry, {
      name: "kmmr_fast_instances_total",
      help: "Instances that all masters together decided in two steps; the others took three.",
      type: "counter",
      samples: () => [{ labels: {}, value: this.#fast }],
    });
    registerComputed(this.registry, {
      name: "kmmr_operations_over_budget_total",
      help: "Operations refused for more work than one operation may cause, or than was left of their master's share.",
      type: "counter",
      samples: () =>
        Object.entries(source.overBudget()).map(([budget, value]) => ({ labels: { budget }, value })),
    });
    collectDefaultMetrics({
      register: this.registry,
      eventLoopMonitoringPrecision: EVENT_LOOP_SAMPLE_INTERVAL_MS,
    });
    this.#gauges(source);
  }

  #counter(name: string, help: string, labelNames: string[] = []): Counter {
    return new Counter({ name, help, labelNames, registers: [this.registry] });
  }

  #gauge(name: string, help: string, read: () => number): void {
    new Gauge({
      name,
      help,
      registers: [this.registry],
      collect() {
        this.set(read());
      },
    });
  }

  /** A series for each master: 1 where a record of this kind names it. */
  #recordGauge(name: string, help: string, kind: "records" | "dissents"): void {
    const source = this.#source;
    new Gauge({
      name,
      help,
      labelNames: ["member"],
      registers: [this.registry],
      collect() {
        const named = new Set(source.convictions()[kind].map(({ member }) => member));
        this.reset();
        for (const { number, name: member } of source.members())
          this.set({ member }, Number(named.has(number)));
      },
    });
  }

  #gauges(source: MetricsSource): void {
    this.#gauge(
      "etcd_server_proposals_committed_total",
      "Last decided instance.",
      () => source.progress().lastDecided,
    );
    this.#gauge(
      "etcd_server_proposals_applied_total",
      "Last executed instance.",
      () => source.progress().lastExecuted,
    );
    this.#gauge(
      "kmmr_behind_instances",
      "Instances that others have decided and this one has not executed.",
      () => source.progress().behind,
    );
    this.#gauge("etcd_server_proposals_pending", "Requests that wait for agreement.", () => source.pending());
    this.#gauge("kmmr_regency", "Number of the present leader's regency.", () => source.regency());
    this.#gauge("kmmr_log_direct_writes", "1 while the log is written past the page cache (O_DIRECT).", () =>
      Number(source.isLogDirect()),
    );
    this.#gauge("kmmr_log_buffered_bytes", "Bytes of the log that are not durable yet.", () =>
      source.logBufferedBytes(),
    );
    this.#gauge(
      "kmmr_clock_behind_seconds",
      "How far the clock of this machine is behind those of the other masters; below 0 it is ahead.",
      () => source.clockBehindMs() / 1000,
    );
    this.#gauge(
      "kmmr_certificate_end_timestamp_seconds",
      "When the first certificate of the client port ends; infinite where clients speak plain HTTP.",
      () => source.certificatesEndAtMs() / 1000,
    );
    this.#recordGauge(
      "kmmr_convicted",
      "1 for a master against which all have a proof: it lied, or somebody else has its key.",
      "records",
    );
    this.#recordGauge(
      "kmmr_dissented",
      "1 for a master that is on record for another state or execution than a quorum has signed.",
      "dissents",
    );
    new Gauge({
      name: "kmmr_restrained",
      help: "1 while this master passes over that one's turn to lead, or has no fast instances because of it.",
      labelNames: ["member", "from"],
      registers: [this.registry],
      collect() {
        this.reset();
        for (const { name } of source.members())
          for (const from of RESTRAINTS) this.set({ member: name, from }, 0);
        for (const { member, from } of source.restraints())
          this.set({ member: source.nameOf(member), from }, 1);
      },
    });
    this.#gauge(
      "kmmr_faults_tolerated",
      "Masters that may still fail or lie: one less for each that is shut out, until it is replaced.",
      () => faultsTolerated(source.members().length) - source.convictions().shutOut.size,
    );
    this.#gauge("kmmr_serving", "1 when this master answers clients, and its disk does not hang.", () =>
      Number(source.serving()),
    );
  }

  #beginSeries(): void {
    for (const { name } of this.#source.members()) {
      for (const fault of FAULT_KINDS) this.#misbehaviour.inc({ member: name, fault }, 0);
      for (const duty of DUTIES) this.#complained.inc({ member: name, duty }, 0);
      this.#roundTripTo(name);
    }
  }

  #roundTripTo(name: string): DurationHistogram {
    let found = this.#roundTrips.get(name);
    if (found === undefined) {
      found = new DurationHistogram(ROUND_TRIP_BOUNDS_S);
      this.#roundTrips.set(name, found);
    }
    return found;
  }

  /** Counts what happened inside the replica. */
  trace(event: TraceEvent): void {
    this.complaints.trace(event);
    switch (event.kind) {
      case "decided":
        if (event.fast) this.#fast += 1;
        break;
      case "regency":
        if (this.#leader !== undefined && this.#leader !== event.leader) this.#leaderChanges.inc();
        this.#leader = event.leader;
        break;
      case "view":
        this.#beginSeries();
        break;
      case "stop":
        this.#stops.inc();
        break;
      case "complaint":
        this.#complained.inc({ member: this.#source.nameOf(event.member), duty: event.duty });
        break;
      case "misbehaviour":
        this.#misbehaviour.inc({
          member: this.#source.nameOf(event.member),
          fault: event.fault,
        });
        break;
      case "damaged":
      case "diverged":
        this.#damage.inc();
        break;
      case "inspected":
        this.#checkedAt.setToCurrentTime();
        break;
      case "heard":
        this.#roundTripTo(this.#source.nameOf(event.member)).observe(event.durationMs);
        break;
      case "transfer":
        this.#transfers.inc({ phase: event.phase });
        break;
      default:
    }
  }

  /** One of what runs beside the master. */
  add(metric: ComputedMetric): void {
    registerComputed(this.registry, metric);
  }

  requestFailed(count = 1): void {
    this.#failed.inc(count);
  }

  slowTurn(): void {
    this.#slowTurns.inc();
  }

  logSynced(durationMs: number): void {
    this.#sync.observe(durationMs);
  }

  stateWritten(durationMs: number): void {
    this.#stateWrites.observe(durationMs);
  }

  /** The text that Prometheus reads. */
  text(): Promise<string> {
    return this.registry.metrics();
  }
}
