/** A whole simulated cluster, put together from its options: members, links, disks, clocks and clients. */

import type { Prng } from "../../src/base/prng.ts";
import { Membership } from "../../src/consensus/membership.ts";
import type { LogRecovery, MemberIndex } from "../../src/replica/contract.ts";
import { Replica } from "../../src/replica/replica.ts";
import { soleOperator } from "../../src/replica/signed-change.ts";
import { Succession } from "../../src/replica/succession.ts";
import type { SuccessionConfig } from "../../src/replica/succession-config.ts";
import { timedAs } from "../../src/replica/testing/timed.ts";
import { decodeViewChange } from "../../src/replica/view-change.ts";
import { MemoryEngine } from "../../src/storage/memory-engine.ts";
import { Broadcaster } from "./broadcaster.ts";
import { ByzantineMind } from "./byzantine/behaviour.ts";
import { BentReplica } from "./byzantine/bent-replica.ts";
import { ByzantineReplica } from "./byzantine/byzantine-replica.ts";
import { lyingAboutViews } from "./byzantine/view-liar.ts";
import { type Guilty, Judge } from "./checkers/judge.ts";
import { type Position, Witness } from "./checkers/witness.ts";
import { Client } from "./client.ts";
import { SimulatedClock } from "./clock.ts";
import { makeSigners, SimulatedHasher, type SimulatedSigner, SimulatedVerifier } from "./crypto.ts";
import { type DiskOptions, lagging, SimulatedLog } from "./disk.ts";
import type { ClientRecord } from "./history.ts";
import { Host, type HostObserver } from "./host.ts";
import { CALM_NETWORK, Network } from "./network.ts";
import { firstOperators, identityOf, OPERATOR_KEYS, Operator } from "./operator.ts";
import type { FaultyMember, SimulationOptions } from "./options.ts";
import { voteForRules } from "./parties.ts";
import { Doubts } from "./rot.ts";
import { Scheduler } from "./scheduler.ts";
import { SCHEMES, type SchemeName } from "./schemes/catalogue.ts";
import { fill } from "./schemes/fill.ts";
import { SimulatedRing } from "./schemes/ring.ts";
import type { SimulatedReplica } from "./simulated-replica.ts";
import { TwinStage } from "./twin-stage.ts";

/** By then links are up. */
const FILL_AT_MS = 100;
const NO_DISK: DiskOptions = { syncMinMs: 0, syncMeanMs: 0, stallChance: 0, stallMs: 0, flushMeanMs: 1_000 };

/** Nobody signs as the operator here. */
const NO_OPERATOR = new Uint8Array(32).fill(255);

type Liar = Extract<FaultyMember, { kind: "byzantine" }>;

/** Wraps what arrives, so that the run can be told from another one. */
export type DeliveryWatch = (to: MemberIndex, from: MemberIndex, bytes: Uint8Array) => void;

export class Cluster {
  readonly scheduler = new Scheduler();
  readonly membership: Membership;
  readonly network: Network;
  readonly hosts: readonly Host[];
  readonly clocks: readonly SimulatedClock[];
  readonly clients: readonly Client[];
  /** Clients that ask all members. */
  readonly broadcasters: readonly Broadcaster[];
  readonly records: ClientRecord[] = [];
  readonly doubts = new Doubts();
  /** Who has lost its disk, and is not known to be sound again (losses.ts). */
  readonly lostDisks = new Set<MemberIndex>();
  /** Writes that each member has answered since it was last seen to have executed an instance. */
  readonly answered: readonly ClientRecord[][];
  readonly byzantine: ReadonlySet<MemberIndex>;
  /** How often each behaviour of a Byzantine member did something. */
  readonly acted = new Map<string, number>();
  readonly #count = (name: string) => this.acted.set(name, (this.acted.get(name) ?? 0) + 1);
  /** Where members change. */
  readonly operator: Operator | undefined;
  readonly #successions = new Map<MemberIndex, Succession>();
  /** Where they do not. */
  readonly #replicas = new Map<MemberIndex, Replica>();
  /** Where the Byzantine members follow one scheme. */
  readonly ring: SimulatedRing | undefined;
  /** Where a scenario says who is with whom, and who leads. */
  readonly twins: TwinStage | undefined;
  readonly #options: SimulationOptions;
  readonly #hasher = new SimulatedHasher();
  readonly #signers: readonly SimulatedSigner[];
  readonly #verifier: SimulatedVerifier;
  readonly #prng: Prng;

  constructor(options: SimulationOptions, prng: Prng, observer: HostObserver, watch: DeliveryWatch) {
    this.#options = options;
    this.#prng = prng.fork();
    // Members of now, members to come, and the operators.
    const count = options.n + (options.views?.spares ?? 0);
    this.#signers = makeSigners(options.views === undefined ? count : count + OPERATOR_KEYS, prng.fork());
    this.#verifier = new SimulatedVerifier(this.#signers);
    const members = this.#signers.slice(0, count).map(({ publicKey }, index) => identityOf(index, publicKey));
    this.twins = options.twins && new TwinStage(options.twins, this.scheduler);
    const first = [7n, 1, members.slice(0, options.n), this.#hasher] as const;
    this.membership = this.twins?.membership(...first) ?? new Membership(...first);
    this.byzantine = new Set(
      options.faulty.filter(({ kind }) => kind === "byzantine").map(({ member }) => member),
    );
    this.answered = members.map(() => []);
    this.clocks = members.map(() => new SimulatedClock(options.clock, prng.fork()));
    this.network = new Network(this.scheduler, prng.fork(), count, options.network, {
      deliver: (to, from, bytes) => {
        watch(to, from, bytes);
        const input = { type: "message", from, bytes } as const;
        const lateMs = this.byzantine.has(to) ? (this.ring?.hearLater(to, from, bytes) ?? 0) : 0;
        if (lateMs <= 0) this.hosts[to]!.input(input);
        else this.scheduler.after(lateMs, () => this.hosts[to]!.input(input));
      },
      link: (member, peer, up) => this.hosts[member]!.input({ type: up ? "linkUp" : "linkDown", peer }),
    });
    this.hosts = members.map((_, member) => this.#makeHost(member, prng.fork(), observer));
    this.ring = this.#makeRing(options.scheme?.name);
    this.operator = this.#makeOperator(prng);
    const { twins } = this;
    if (twins !== undefined) this.network.filters.add((from, to) => twins.areParted(from, to));
    this.clients = this.hosts.flatMap((host) => this.#makeClients(host, prng.fork()));
    this.broadcasters = Array.from({ length: options.workload.broadcasters }, (_, index) =>
      this.#makeBroadcaster(index, prng.fork()),
    );
  }

  #makeBroadcaster(index: number, prng: Prng): Broadcaster {
    const { hosts, byzantine, scheduler, records } = this;
    const newest = () => this.newest;
    const options = this.#options.workload;
    return new Broadcaster({ index, hosts, newest, byzantine, scheduler, prng, options, records });
  }

  #makeOperator(prng: Prng): Operator | undefined {
    const { views } = this.#options;
    const isFaulty = (one: MemberIndex) =>
      this.lostDisks.has(one) || this.#options.faulty.some(({ member }) => member === one);
    if (views === undefined) return undefined;
    const { scheduler, hosts } = this;
    const newest = () => this.newest;
    const parts = { scheduler, hosts, newest, signers: this.#signers, meanMs: views.meanMs, isFaulty };
    return new Operator({ ...parts, prng: prng.fork() });
  }

  /** The newest view that a correct member is in, or was when it ended. */
  get newest(): Membership {
    let newest = this.membership;
    for (const [member, succession] of this.#successions) {
      const { membership } = succession;
      if (!this.byzantine.has(member) && membership.viewId > newest.viewId) newest = membership;
    }
    return newest;
  }

  /** Those with a vote in the newest view. */
  members(): Host[] {
    const view = this.newest;
    return view.members.map((_, place) => this.hosts[view.numberOf(place)]!);
  }

  /** The members that one knows without its data. */
  namedInFilesOf(member: MemberIndex): MemberIndex[] {
    const told = this.operator?.told.get(member);
    if (told === undefined) return this.membership.members.map((_, place) => place);
    return decodeViewChange(told.change).members.map(({ number }) => number);
  }

  /** Those that follow the newest view without a vote. */
  get learners(): Host[] {
    return this.newest.learners.map((number) => this.hosts[number]!);
  }

  /** Ends all disturbances, and starts those that are down, but for who stays dead. */
  heal(): void {
    this.operator?.stop();
    this.network.setOptions(CALM_NETWORK);
    this.network.heal();
    for (const host of this.hosts) {
      host.log.calm();
      host.spare();
      if (this.#options.leftDead.includes(host.member)) host.crash();
      // A master that is still to come has nothing to start with.
      else if (host.incarnation > 0) host.start();
    }
  }

  /** The members of a view in which somebody is now. */
  viewOf(viewId: number): Membership | undefined {
    const views = [this.membership, ...[...this.#successions.values()].map(({ membership }) => membership)];
    return views.find((view) => view.viewId === viewId);
  }

  /** The view in which a member is now. */
  viewIdOf(member: MemberIndex): number {
    return (this.#successions.get(member) ?? this).membership.viewId;
  }

  /** A judge over what is sent in a view; see its constructor. */
  makeJudge(view: Membership, guilty: Guilty): Judge {
    return new Judge(view, this.#hasher, this.#verifier, guilty);
  }

  /** A witness of what is delivered to a member. */
  makeWitness(view: Membership, member: MemberIndex): Witness {
    return new Witness(view, view.placeOf(member), this.#hasher, this.#verifier);
  }

  /** Where a member that is no liar stands; undefined where it does not read at once what comes now in this view. */
  positionOf(member: MemberIndex, viewId: number): Position | undefined {
    const host = this.hosts[member]!;
    if (!host.running || host.isPaused() || this.viewIdOf(member) !== viewId) return undefined;
    return this.#successions.get(member)?.replica ?? this.#replicas.get(member);
  }

  /** Members vote for rules, where the seed has some. */
  planVotes(): void {
    if (!this.#options.rules) return;
    this.scheduler.at(FILL_AT_MS, () => voteForRules(this.hosts, this.scheduler, this.#options));
  }

  /** The Byzantine members' common plan begins when its time has come. */
  planScheme(): void {
    const { scheme, rushFromMs } = this.#options;
    if (rushFromMs !== undefined) {
      for (const liar of this.byzantine) this.scheduler.at(rushFromMs, () => this.network.swift.add(liar));
    }
    if (scheme === undefined) return;
    this.scheduler.at(FILL_AT_MS, () => fill(this, scheme.filledKeys));
    this.scheduler.at(scheme.fromMs, () => this.ring?.begin());
  }

  #makeRing(name: SchemeName | undefined): SimulatedRing | undefined {
    if (name === undefined) return undefined;
    const { membership, scheduler, network, hosts, byzantine } = this;
    const signers = new Map([...byzantine].map((member) => [member, this.#signers[member]!]));
    const acted = () => this.acted.set(name, (this.acted.get(name) ?? 0) + 1);
    const parts = { membership, signers, scheduler, network, hosts, acted };
    return new SimulatedRing({ ...parts, hasher: this.#hasher, prng: this.#prng.fork() }, SCHEMES[name].make);
  }

  #makeHost(member: MemberIndex, prng: Prng, observer: HostObserver): Host {
    const options = this.#options;
    const diskPrng = prng.fork();
    // A liar says what it likes before anything is on its disk.
    const disk =
      this.byzantine.has(member) && (options.scheme ?? options.rushFromMs) !== undefined
        ? NO_DISK
        : options.disk;
    return new Host({
      member,
      scheduler: this.scheduler,
      network: this.network,
      clock: this.clocks[member]!,
      makeLog: (onDurable) => new SimulatedLog(this.scheduler, diskPrng, disk, onDurable),
      makeReplica: (_, engine, recovery, incarnation) =>
        this.#makeReplica(member, engine, recovery, incarnation),
      prng,
      options: { ...options, flushMeanMs: options.disk.flushMeanMs },
      observer,
    });
  }

  #makeClients(host: Host, prng: Prng): Client[] {
    const { clientsPerMember, onlyAt = host.member } = this.#options.workload;
    if (onlyAt !== host.member) return [];
    return Array.from(
      { length: clientsPerMember },
      (_, index) =>
        new Client({
          id: host.member * clientsPerMember + index,
          host,
          scheduler: this.scheduler,
          prng: prng.fork(),
          options: this.#options.workload,
          records: this.records,
          trusted: !this.byzantine.has(host.member),
          doubts: this.doubts,
          answered: (record) => this.answered[host.member]!.push(record),
        }),
    );
  }

  #makeReplica(
    member: MemberIndex,
    engine: MemoryEngine,
    recovery: LogRecovery,
    incarnation: number,
  ): SimulatedReplica {
    const faulty = this.#options.faulty.find((f) => f.member === member);
    if (this.operator !== undefined) {
      const liar = faulty?.kind === "byzantine" ? faulty : undefined;
      return this.#makeSuccession(member, liar, engine, recovery, incarnation);
    }
    if (faulty?.kind === "byzantine")
      return this.#makeByzantine(member, faulty, engine, recovery, incarnation);
    const replica = this.#makeReal(member, engine, recovery, incarnation);
    this.#replicas.set(member, replica);
    return replica;
  }

  #configOf(self: MemberIndex, engine: MemoryEngine, recovery: LogRecovery, incarnation: number) {
    const { consensus: options, seed, disk } = this.#options;
    engine.lags = lagging(this.scheduler, disk.installMs ?? 0);
    const crypto = { signer: this.#signers[self]!, verifier: this.#verifier, hasher: this.#hasher };
    // Work on checkpoints counts as quick in some runs, and as slow enough for pauses in others.
    const timed = timedAs(seed % 16);
    // Twins share one log, in which neither finds its records.
    const log = this.byzantine.has(self) ? undefined : this.hosts[self]!.log;
    engine.hangs = () => log?.holdsUpState ?? false;
    return { self, ...crypto, engine, recovery, log, incarnation, options, timed };
  }

  #makeReal(member: MemberIndex, engine: MemoryEngine, recovery: LogRecovery, incarnation: number): Replica {
    return new Replica({
      membership: this.membership,
      ...this.#configOf(member, engine, recovery, incarnation),
      beginning: {
        operators: soleOperator(NO_OPERATOR),
        settings: {},
        rules: this.#options.firstExecutionRules,
      },
    });
  }

  /** A member in a cluster whose members change. */
  #makeSuccession(
    member: MemberIndex,
    liar: Liar | undefined,
    engine: MemoryEngine,
    recovery: LogRecovery,
    incarnation: number,
  ): SimulatedReplica {
    const succession = new Succession({
      genesis: this.membership,
      told: this.operator?.told.get(member),
      makeReplica: liar && this.#bent(liar),
      ...this.#configOf(member, engine, recovery, incarnation),
      beginning: {
        operators: firstOperators(this.#signers),
        settings: {},
        rules: this.#options.firstExecutionRules,
      },
    });
    this.#successions.set(member, succession);
    return {
      step: liar ? this.#lyingStep(succession, liar) : (input, now, out) => succession.step(input, now, out),
      store: succession.store,
      inspection: { ask: () => succession.replica.inspection.ask() },
      get cluster() {
        return succession.replica.cluster;
      },
      get lastExecuted() {
        return succession.replica.lastExecuted;
      },
      get hasLostPromises() {
        return succession.replica.hasLostPromises;
      },
      get serving() {
        return !succession.isRemoved && succession.replica.serving;
      },
    };
  }

  #lyingStep(succession: Succession, liar: Liar): SimulatedReplica["step"] {
    const keys = [...this.byzantine].map((member) => this.#signers[member]!);
    const view = () => succession.membership;
    const mind = { prng: this.#prng.fork(), view, keys, signed: this.operator!.everSigned };
    return lyingAboutViews(succession.step.bind(succession), liar, mind, this.#count);
  }

  /** Lies in each view anew, below what tells one view from another. */
  #bent({ behaviours, zeal }: Liar): SuccessionConfig["makeReplica"] {
    const { byzantine } = this;
    const [signers, hasher] = [this.#signers, this.#hasher];
    const prng = this.#prng.fork();
    return (config) => {
      const { membership, self } = config;
      const places = [...byzantine].map((other) => [membership.placeOf(other), signers[other]!] as const);
      const accomplices = new Map(places.filter(([place]) => place >= 0));
      const mind = new ByzantineMind(self, membership, accomplices, hasher, prng, zeal);
      return new BentReplica(config, (face) => new ByzantineReplica(mind, behaviours, [face], this.#count));
    };
  }

  #makeByzantine(
    member: MemberIndex,
    { behaviours, zeal }: Liar,
    engine: MemoryEngine,
    recovery: LogRecovery,
    incarnation: number,
  ): SimulatedReplica {
    const accomplices = new Map([...this.byzantine].map((other) => [other, this.#signers[other]!]));
    const prng = this.#prng.fork();
    const mind = new ByzantineMind(member, this.membership, accomplices, this.#hasher, prng, zeal);
    const faces = [this.#makeReal(member, engine, recovery, incarnation)];
    if (behaviours.includes("twins")) {
      const forgotten: LogRecovery = { records: [], nextSequence: 1, state: "fresh" };
      faces.push(this.#makeReal(member, new MemoryEngine(), forgotten, incarnation));
    }
    const { pace } = this.#options;
    const isCalm = pace && (() => this.scheduler.nowMs < pace.attackFromMs);
    const together = { plan: this.ring, twins: this.twins, isCalm };
    return new ByzantineReplica(mind, behaviours, faces, this.#count, together);
  }
}
