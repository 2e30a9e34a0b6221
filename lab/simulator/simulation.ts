/**
 * One run: a safety phase with faults, a liveness phase on a healed quorum, and the judgement of the checkers.
 */
import { Prng } from "../../src/base/prng.ts";
import type { MemberIndex, TraceEvent } from "../../src/replica/contract.ts";
import { OWN_PREFIX } from "../../src/store/write-rules.ts";
import { checkAgreedLeases } from "./checkers/agreed-leases.ts";
import { AgreedTimeChecker } from "./checkers/agreed-time.ts";
import { AgreementChecker } from "./checkers/agreement.ts";
import { BlameChecker, mayBeBlamed } from "./checkers/blame.ts";
import { BoundsChecker } from "./checkers/bounds.ts";
import { ChangeHistory } from "./checkers/changes.ts";
import { Court } from "./checkers/court.ts";
import { checkDurability } from "./checkers/durability.ts";
import { checkExactlyOnce, LEASED_PREFIX } from "./checkers/exactly-once.ts";
import { ExecutionChecker } from "./checkers/execution.ts";
import { checkLateWrites } from "./checkers/late-writes.ts";
import { LeaseNotes } from "./checkers/lease-notes.ts";
import { checkLeases } from "./checkers/leases.ts";
import { checkLinearizability } from "./checkers/linearizability.ts";
import {
  awaitExpiry,
  awaitVotes,
  checkLiveness,
  findingsOf,
  keepsLeaders,
  Leaders,
} from "./checkers/liveness.ts";
import { StoreModel } from "./checkers/model.ts";
import { checkActed, checkPace, measurePace, type Pace } from "./checkers/pace.ts";
import { checkRefusals } from "./checkers/refusals.ts";
import { judgeRules } from "./checkers/rules.ts";
import { ShutOutChecker } from "./checkers/shut-out.ts";
import { checkValidity, isMarked } from "./checkers/validity.ts";
import { Wire } from "./checkers/wire.ts";
import { Cluster } from "./cluster.ts";
import { describeTrace, shortStack } from "./describe.ts";
import { Faults } from "./faults.ts";
import { Fingerprint } from "./fingerprint.ts";
import type { Violation } from "./history.ts";
import type { Host, HostObserver } from "./host.ts";
import type { SimulationOptions } from "./options.ts";
import { wholeState } from "./store-view.ts";
import type { Verdict } from "./verdict.ts";

export interface SimulationHooks {
  /** Called with each line of the trace, when set. */
  readonly line?: (text: string) => void;
}

/** Violations after which a run ends: the first ones tell the story. */
const VIOLATIONS_MAX = 3;
/** Time for all correct members to reach the last instance after clients have stopped. */
const CONVERGENCE_MS = 30_000;

export class Simulation implements HostObserver {
  readonly #options: SimulationOptions;
  readonly #hooks: SimulationHooks;
  readonly #violations: Violation[] = [];
  readonly #report = (violation: Violation): void => {
    this.#violations.push(violation);
    this.#write(() => `VIOLATION ${violation.checker}: ${violation.message}`);
  };
  readonly #cluster: Cluster;
  readonly #faults: Faults;
  readonly #agreement = new AgreementChecker(this.#report);
  readonly #execution = new ExecutionChecker(this.#report);
  readonly #changes = new ChangeHistory(this.#report);
  readonly #wire: Wire;
  readonly #time: AgreedTimeChecker;
  readonly #court: Court;
  readonly #blame: BlameChecker;
  readonly #shutOut = new ShutOutChecker(this.#report);
  readonly #leases: LeaseNotes;
  /** Last revision whose events were read from each member. */
  readonly #readUpTo: number[];
  #regency = 1;
  #leader = 0;
  #starts = 0;
  #transfers = 0;
  readonly #fingerprint = new Fingerprint();
  readonly #bounds: BoundsChecker;
  readonly #leaders: Leaders;
  #healedMs = -1;
  #pace: Pace | undefined;

  constructor(options: SimulationOptions, hooks: SimulationHooks = {}) {
    this.#options = options;
    this.#hooks = hooks;
    this.#leaders = new Leaders(options);
    this.#leases = new LeaseNotes(options.firstExecutionRules);
    const prng = new Prng(options.seed + 0x5eed);
    this.#cluster = new Cluster(options, prng, this, (to, from, bytes) => {
      this.#fingerprint.delivered(this.#cluster.scheduler.nowMs, to, from, bytes);
      if (this.#isTrusted(to)) this.#court.delivered(to, from, bytes);
      this.#bounds.delivered(to, bytes);
    });
    // A member whose clock is beyond every bound may propose wrong times, and one with an older disk may vote against its own votes.
    const liars = options.faulty.filter(mayBeBlamed).map(({ member }) => member);
    this.#readUpTo = new Array<number>(this.#cluster.hosts.length).fill(1);
    this.#blame = new BlameChecker(new Set(liars), this.#report);
    const forgetful = options.faulty.filter(({ kind }) => kind !== "clock").map(({ member }) => member);
    this.#wire = new Wire(this.#cluster, new Set(forgetful), this.#report);
    this.#time = new AgreedTimeChecker(options, this.#report);
    this.#court = new Court(this.#cluster, options.faulty, this.#report, options.firstExecutionRules);
    const { scheduler, clocks, network, doubts, ring } = this.#cluster;
    const hosts = this.#cluster.hosts.slice(0, options.n);
    doubts.report = this.#report;
    if (ring !== undefined) ring.onCut = () => this.#leaders.cut(scheduler.nowMs);
    this.#bounds = new BoundsChecker(this.#cluster, options.consensus, this.#report);
    this.#faults = new Faults({
      scheduler,
      prng: prng.fork(),
      hosts,
      clocks,
      network,
      doubts,
      options,
      leader: () => this.#leader,
      regency: () => this.#regency,
      cluster: this.#cluster,
      lost: (member) => {
        this.#wire.lost(member);
        this.#court.lost(member);
      },
    });
  }

  run(): Verdict {
    const { scheduler, hosts, clients } = this.#cluster;
    for (const host of hosts.slice(0, this.#options.n)) host.start();
    for (const client of [...clients, ...this.#cluster.broadcasters]) client.start();
    this.#faults.start();
    this.#cluster.operator?.start();
    this.#cluster.planScheme();
    this.#cluster.planVotes();
    this.#cluster.twins?.plan(hosts);
    this.#bounds.watch();
    scheduler.run(this.#options.safetyMs, this.#stop);
    this.#bounds.measureLogs();
    this.#judgePace();
    if (!this.#stop()) this.#heal();
    if (!this.#stop()) this.#judgeHistory();
    return this.#verdict();
  }

  readonly #stop = (): boolean => this.#violations.length >= VIOLATIONS_MAX;

  /** Whether a member has to work in the liveness phase. */
  readonly #isCore = ({ member }: Host): boolean =>
    this.#cluster.newest.placeOf(member) >= 0 &&
    !this.#options.leftDead.includes(member) &&
    !this.#options.faulty.some((f) => f.member === member && f.kind !== "rot");

  #core(): Host[] {
    return this.#cluster.hosts.filter(this.#isCore);
  }

  #heal(): void {
    const { scheduler, clients } = this.#cluster;
    this.#write(() => "the liveness phase begins");
    const againMs = this.#options.consensus.resendIntervalMs + 2 * this.#options.tickMs;
    const stopsHeardMs = this.#cluster.network.lastStopArrivesMs + againMs;
    this.#faults.stop();
    this.#cluster.heal();
    for (const client of clients) client.probe();
    const startMs = scheduler.nowMs;
    // Members that are changed just now are others a moment later.
    const waits = () => clients.filter(({ host }) => this.#isCore(host));
    const served = () => clients.every((client) => client.served || !this.#isCore(client.host));
    scheduler.run(startMs + this.#options.livenessMs, () => this.#stop() || served());
    this.#healedMs = scheduler.nowMs - startMs;
    if (!this.#stop()) awaitVotes(() => this.#core(), scheduler, this.#options, this.#report);
    // Who asked for another leader while the links were down, or slow, may be heard only now.
    const { delayTailChance, delayTailMs } = this.#options.network;
    if (delayTailChance > 0) scheduler.run(startMs + delayTailMs, this.#stop);
    if (keepsLeaders(this.#options)) scheduler.run(stopsHeardMs, this.#stop);
    this.#leaders.healed(this.#regency);
    const waiting = waits();
    const core = [...this.#core(), ...this.#cluster.learners];
    for (const client of [...clients, ...this.#cluster.broadcasters]) client.stop();
    const together = () => {
      const highest = this.#execution.highest;
      return core.every(({ lastExecuted }) => lastExecuted >= highest);
    };
    scheduler.run(scheduler.nowMs + CONVERGENCE_MS, () => this.#stop() || (together() && this.#isQuiet()));
    this.#court.close(this.#core());
    checkLiveness(findingsOf(waiting, core, this.#execution.highest, this.#options), this.#report);
    if (!this.#stop()) awaitExpiry(core, scheduler, this.#options, () => this.#leaders.cutAtMs, this.#report);
    if (keepsLeaders(this.#options)) this.#leaders.checkCalm(this.#regency, this.#report);
    else this.#leaders.check(this.#regency, this.#report);
  }

  /** No client of a core member waits any more, and no proof. */
  #isQuiet(): boolean {
    return this.#core().every((host) => host.waiting === 0 && !this.#court.waitsFor(host.member));
  }

  #judgePace(): void {
    const { pace } = this.#options;
    if (pace === undefined) return;
    this.#pace = measurePace(this.#cluster.records, pace);
    // A member that restarts may ask for a new leader once: it may not vote where it may have voted before.
    const restarts = this.#starts - this.#options.n;
    const leaderChanges = Math.max(0, this.#regency - 1 - restarts);
    checkPace(this.#pace, { leaderChanges, ...this.#bounds.most }, pace.limits, this.#report);
    const lies = this.#options.faulty.flatMap((one) => (one.kind === "byzantine" ? one.behaviours : []));
    checkActed(lies, this.#cluster.acted, this.#report);
  }

  #judgeHistory(): void {
    const { records, byzantine } = this.#cluster;
    const model = new StoreModel(this.#changes, this.#report);
    const changes = this.#changes.all();
    // Votes, and what comes of them, no client of a record has asked for. A liar may change a bit of its own.
    const asked = changes.filter(({ events }) => !isMarked(events[0]!.kv.key, OWN_PREFIX));
    checkValidity(asked, records, byzantine, this.#report, this.#wire.log.operationsOf(byzantine));
    checkExactlyOnce(asked, records, this.#report, this.#wire.log.broadcasts(byzantine));
    checkLateWrites(asked, records, this.#options, this.#report);
    const run = {
      lastCid: this.#execution.highest,
      changes: this.#changes,
      batch: (cid: number) => this.#wire.log.batch(cid, this.#shutOut.before(cid)),
      revisionsOf: (cid: number) => this.#execution.revisionsOf(cid),
    };
    if (this.#options.rules) judgeRules(this.#cluster, run, this.#report);
    checkLinearizability(records, model, this.#report);
    const slackMs = this.#options.consensus.clockBoundMs + this.#options.clock.skewMaxMs + 1;
    checkLeases(changes, records, { slackMs }, this.#report);
    checkRefusals(records, this.#options.rules === true, this.#report);
    this.#shutOut.judge(changes, (cid) => this.#execution.revisionsOf(cid)?.[1]);
    for (const { member, lastExecuted, store } of this.#core()) this.#leases.see(member, lastExecuted, store);
    const deletedIn = (cid: number) => this.#changes.deletedIn(run.revisionsOf(cid), LEASED_PREFIX);
    checkAgreedLeases({ ...run, records, notes: this.#leases, deletedIn }, this.#report);
    const states = this.#core().flatMap(({ member, store }) =>
      store === undefined ? [] : [{ member, revision: store.revision, kvs: wholeState(store) }],
    );
    checkDurability(states, records, model, this.#report);
  }

  #verdict(): Verdict {
    const { scheduler, records } = this.#cluster;
    return {
      seed: this.#options.seed,
      violations: this.#violations,
      fingerprint: this.#fingerprint.value,
      pace: this.#pace,
      counts: {
        virtualMs: Math.round(scheduler.nowMs),
        events: scheduler.handled,
        decided: this.#agreement.instances,
        revision: this.#changes.lastRevision,
        asked: records.length,
        answered: records.filter(({ outcome }) => outcome !== undefined).length,
        regency: this.#regency,
        starts: this.#starts,
        transfers: this.#transfers,
        ...this.#bounds.most,
        healedMs: Math.round(this.#healedMs),
        faults: Object.fromEntries(this.#faults.counts),
        caught: Object.fromEntries(this.#blame.caught),
        liars: this.#court.liars,
        records: [...this.#court.records],
        acted: Object.fromEntries(this.#cluster.acted),
      },
    };
  }

  // What members do

  #isTrusted(member: MemberIndex): boolean {
    return !this.#cluster.byzantine.has(member) && !this.#cluster.doubts.has(member);
  }

  started(member: MemberIndex, incarnation: number): void {
    this.#starts++;
    this.#leaders.mishap();
    this.#wire.entered(member, this.#cluster.viewIdOf(member));
    this.#cluster.doubts.looks(member);
    this.#cluster.answered[member]!.length = 0;
    this.#execution.restarted(member);
    this.#shutOut.restarted(member);
    this.#court.restarted(member);
    this.#leases.restarted(member);
    this.#readUpTo[member] = 1;
    this.line(member, () => `START ${incarnation}`);
  }

  stopped(member: MemberIndex, why: string): void {
    this.line(member, () => `STOP (${why})`);
    if (why === "damaged log") this.#leaders.died(member);
  }

  invariant(member: MemberIndex, error: Error): void {
    if (!this.#isTrusted(member)) return;
    this.#report({ checker: "invariant", message: `member ${member}: ${shortStack(error)}` });
  }

  changed(member: MemberIndex): void {
    const store = this.#cluster.hosts[member]!.store;
    if (store === undefined || !this.#isTrusted(member)) return;
    const from = Math.max(this.#readUpTo[member]! + 1, store.compactRevision + 1);
    if (from > store.revision) return;
    this.#changes.observe(member, store.events(from, store.revision), this.#cluster.scheduler.nowMs);
    this.#readUpTo[member] = store.revision;
  }

  trace(member: MemberIndex, event: TraceEvent): void {
    this.line(member, () => describeTrace(event));
    this.#cluster.doubts.traced(member, event);
    if (event.kind === "view" && event.isMember) this.#wire.entered(member, event.viewId);
    if (!this.#isTrusted(member)) return;
    this.#court.traced(member, event);
    switch (event.kind) {
      case "decided":
        this.#agreement.decided(member, event.cid, event.regency, event.digest);
        this.#wire.decided(member, event.cid, event.digest);
        this.#time.decided(event.cid, this.#wire.log.timestampMs(event.cid), this.#cluster.scheduler.nowMs);
        this.#faults.decided(member);
        this.#leaders.decidedIn(event.regency);
        break;
      case "executed":
        this.#execution.executed(member, event.cid, event.revision, event.executionHash);
        this.#wire.executed(member, event.cid);
        this.#shutOut.executed(member, event.cid);
        this.#leases.executed(member, event.cid, this.#cluster.scheduler.nowMs);
        this.#tieAnswers(member, event.cid);
        break;
      case "settings":
        this.#leases.rules(member, event.rules);
        break;
      case "checkpoint":
        this.#execution.checkpoint(member, event.cid, event.root);
        break;
      case "transfer":
        if (event.phase !== "done") break;
        this.#transfers++;
        this.#readUpTo[member] = 1;
        this.#execution.transferred(member, event.cid);
        break;
      case "view":
        // Who skips views gives up its state, and knows of no conviction until it has another.
        if (this.#cluster.hosts[member]!.lastExecuted === 0) this.#shutOut.restarted(member);
        break;
      case "regency":
        this.#leaders.installed(event.regency, event.leader);
        if (event.regency >= this.#regency) this.#leader = event.leader;
        this.#regency = Math.max(this.#regency, event.regency);
        break;
      case "stop":
        this.#leaders.stopped(member, event.regency, event.reason);
        break;
      case "mended":
        // It executes again what came after the state that it took.
        this.#execution.restarted(member);
        break;
      case "diverged":
      case "damaged":
        this.#blame.wrong(member, event);
        break;
      case "misbehaviour":
        this.#blame.blamed(member, event.member, event.what);
        break;
      case "convicted":
        this.#shutOut.convicted(member, event.member);
        this.#leaders.convicted(event.member);
        break;
      default:
    }
  }

  /** The replica hands out the answers of an instance, and then says that it has executed it. */
  #tieAnswers(member: MemberIndex, cid: number): void {
    const answered = this.#cluster.answered[member]!;
    for (const record of answered) record.executedIn = cid;
    answered.length = 0;
    // Where one step executed several instances, the store is ahead of all but the last.
    const { lastExecuted, store } = this.#cluster.hosts[member]!;
    if (this.#leases.isDue(cid) && lastExecuted === cid) this.#leases.see(member, cid, store);
  }

  sent(member: MemberIndex, to: MemberIndex, bytes: Uint8Array): void {
    this.#court.sent(member, bytes);
    this.#shutOut.sent(member, to, bytes);
    this.#wire.sent(member, bytes);
    this.#time.sent(member, bytes, this.#cluster.scheduler.nowMs);
  }

  line(member: MemberIndex, text: () => string): void {
    if (this.#hooks.line !== undefined) this.#write(() => `${member} ${text()}`);
  }

  #write(text: () => string): void {
    const { line } = this.#hooks;
    if (line !== undefined) line(`${this.#cluster.scheduler.nowMs.toFixed(3).padStart(11)} ${text()}`);
  }
}
