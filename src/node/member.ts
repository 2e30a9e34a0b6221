/** One master: log, state, replica, links and door, put together. */
import { dirname, join } from "node:path";
import { Writer } from "../base/codec.ts";
import { MasterPage } from "../console/master-page.ts";
import { ensureToken } from "../console/token.ts";
import { EarlyPort } from "../gateway/early-port.ts";
import { Gateway } from "../gateway/gateway.ts";
import type { SmallListener } from "../gateway/small-listener.ts";
import { EXECUTION_RULES } from "../replica/cluster-state.ts";
import type { TraceEvent } from "../replica/contract.ts";
import type { Replica } from "../replica/replica.ts";
import { Succession } from "../replica/succession.ts";
import { type Log, openLog } from "../storage/log.ts";
import { beginningOf as restoredRootOf } from "../store/beginning.ts";
import type { Store } from "../store/store.ts";
import { parseAddress, parseEndpoint } from "./address.ts";
import { readTokens } from "./auth-tokens.ts";
import { AutoCompaction } from "./auto-compaction.ts";
import { ReplicaBackend } from "./backend.ts";
import { ClientTlsWatch, readClientTls } from "./client-tls.ts";
import type { Config } from "./config.ts";
import { NodeHasher, NodeVerifier } from "./crypto.ts";
import { claimDataFormat } from "./data-format.ts";
import { DiskWatch } from "./disk-watch.ts";
import { doorSignatures } from "./door-signatures.ts";
import { DurableLog } from "./durable-log.ts";
import { clusterLineOf, useFirstStartMark } from "./first-start.ts";
import { FreeMemory } from "./free-memory.ts";
import { gatewayLimitsOf } from "./gateway-limits.ts";
import { beginningOf, consensusOptionsOf } from "./genesis.ts";
import { handOver } from "./hand-over.ts";
import { HostLoop, timed } from "./host-loop.ts";
import { nextIncarnation, outlived } from "./incarnation.ts";
import { registerLinkMetrics } from "./link-metrics.ts";
import { holdUntilServing, listening, openDoor } from "./listening.ts";
import type { Logger } from "./logger.ts";
import { checkFiles, type MemberFiles, makeDataDir } from "./member-files.ts";
import { type MemberReport, reportOf } from "./member-report.ts";
import { type OpenedState, openState } from "./member-state.ts";
import { Metrics } from "./metrics.ts";
import { metricsListener } from "./metrics-listener.ts";
import { removeUnfinishedMirror } from "./mirror-files.ts";
import { checkBeforeStart, lockMaster } from "./new-state.ts";
import { PeerLinks } from "./peer-links.ts";
import type { ProcessLock } from "./process-lock.ts";
import { noteRemoval, recallRemoval, wasToldRemoved } from "./removal.ts";
import { viewOf } from "./replica-view.ts";
import { Roster } from "./roster.ts";
import { warnOfRole, warnOfSettings } from "./settings-warnings.ts";
import { StateFindings } from "./state-findings.ts";
import { TraceLog } from "./trace-log.ts";
import { paceCompiler } from "./v8-flags.ts";

/** What has no answer by then is told so, and no client tries that again: long enough for a leader change, and over before the door's third second. */
const STOP_PATIENCE_MS = 2_800;

/** What a member is made of once its files were read. */
interface MemberParts {
  readonly files: MemberFiles;
  readonly lock: ProcessLock;
  readonly log: Log;
  readonly state: OpenedState<Succession>;
}

export class Member {
  readonly #config: Config;
  readonly #logger: Logger;
  readonly #files: MemberFiles;
  readonly #lock: ProcessLock;
  readonly #state: OpenedState<Succession>;
  readonly #log: DurableLog;
  readonly #diskWatch: DiskWatch;
  readonly #succession: Succession;
  readonly #roster: Roster;
  readonly #loop: HostLoop;
  readonly #peerLinks: PeerLinks;
  readonly #backend: ReplicaBackend;
  readonly #compaction: AutoCompaction;
  readonly metrics: Metrics;
  readonly #traceLog: TraceLog;
  readonly #findings: StateFindings;
  readonly #gateway: Gateway;
  readonly #metricsListener: SmallListener;
  /** Undefined where the config names no address for it. */
  readonly #page: MasterPage | undefined;
  readonly #tlsWatch: ClientTlsWatch;
  readonly #freeMemory = new FreeMemory();
  #fatal: (error: unknown) => void = () => {};

  /**
   * Reads all files, the log and the state, and makes the replica; nothing is said to anybody before `start`. Throws
   * ConfigError, LockedError, LogDamagedError, or what the system says.
   */
  static async open(config: Config, configFile: string, logger: Logger): Promise<Member> {
    // Before the lock is taken and an incarnation used up: a config that cannot be used leaves nothing behind.
    checkBeforeStart(config, configFile);
    makeDataDir(config);
    const lock = await lockMaster(config, logger);
    // While it waited, kmmr recover load may have brought another genesis.
    const files = checkFiles(config);
    claimDataFormat(config.dataDir);
    removeUnfinishedMirror(config.dataDir);
    let member: Member | undefined;
    // What fails before there is a member makes its first write fail.
    const fatal = (error: unknown) => (member === undefined ? undefined : member.#fatal(error));
    const { genesis, membership, self, memberId, told, signer } = files;
    const { dataDir } = config;
    const logFolder = join(dataDir, "log");
    const cluster = clusterLineOf(genesis.clusterId);
    if (!useFirstStartMark({ configFolder: dirname(configFile), dataDir, logFolder, cluster }))
      logger.warn("first-start had come back and is removed: this master has been started before");
    const incarnation = nextIncarnation(dataDir, Date.now());
    const { log, recovery, finding } = openLog(logFolder, {
      owner: new Writer(16).i64(genesis.clusterId).i64(memberId).finish(),
      onFailure: fatal,
      onUnreadable: (path, err) => logger.warn("the log cannot be read: check the disk", { path, err }),
    });
    if (finding !== undefined) logger.warn("the end of the log was cut", { finding });
    if (recovery.state === "lost")
      logger.warn("there is no log here: this master may have lost it, and catches up before it votes");
    const state = await openState({ dataDir, onError: fatal, logger }, (opened) => {
      return new Succession({
        genesis: membership,
        self,
        told,
        isRemoved: wasToldRemoved(dataDir, files),
        signer,
        verifier: new NodeVerifier(),
        hasher: new NodeHasher(),
        engine: opened,
        recovery,
        log: log.reader,
        incarnation,
        beginning: beginningOf(genesis),
        options: consensusOptionsOf(genesis),
        rules: Math.min(config.executionRulesMax ?? EXECUTION_RULES, EXECUTION_RULES),
        inspectionRateMib: config.limits.checkMibPerSecond,
        timed,
        isObserver: config.role === "observer",
      });
    });
    const { replica, membership: view, isRemoved } = state.made;
    member = new Member(config, { files, lock, log, state }, logger);
    logger.info("opened", {
      name: config.name,
      cluster,
      view: view.viewId,
      members: view.n,
      tolerates: view.f,
      incarnation,
      log: recovery.state,
      revision: replica.store.revision,
      executed: replica.lastExecuted,
    });
    member.#checkSettings();
    warnOfRole(config, state.made, logger);
    if (isRemoved) recallRemoval(dataDir, files, logger);
    return member;
  }

  private constructor(config: Config, { files, lock, log, state }: MemberParts, logger: Logger) {
    this.#config = config;
    this.#files = files;
    this.#lock = lock;
    this.#logger = logger;
    this.#state = state;
    this.#succession = state.made;
    this.#findings = new StateFindings(() => this.#replica.inspection);
    this.#roster = new Roster(files.genesis, state.made);
    this.#traceLog = new TraceLog(logger, config.log.level === "debug", (index) => this.#nameOf(index));
    this.metrics = this.#createMetrics();
    this.#log = new DurableLog(log, logger, {
      stateFlushed: () => this.#state.engine.flushed(),
      synced: (durationMs) => this.metrics.logSynced(durationMs),
      fatal: (error) => this.#fatal(error),
    });
    this.#state.engine.onWritten = (durationMs) => this.metrics.stateWritten(durationMs);
    this.#state.engine.beforeWrite = () => this.#log.caughtUp();
    this.#diskWatch = new DiskWatch({ log: this.#log, state: state.engine }, logger);
    this.#backend = this.#createBackend();
    this.#compaction = new AutoCompaction(this.#backend, config.autoCompactionSeconds, logger);
    this.#peerLinks = new PeerLinks({
      self: files.self,
      listen: parseAddress(config.peer.listen)!,
      tls: files.linkCredentials,
      roster: this.#roster,
      logger: logger.component("links"),
      trace: (event) => this.#trace(event),
      input: (input) => this.#loop.input(input),
    });
    registerLinkMetrics(this.metrics.registry, {
      nameOf: (index) => this.#nameOf(index),
      stats: () => this.#peerLinks.links.stats(),
      budgets: (index) => this.#replica.budgetCounts(index),
    });
    this.#loop = this.#createLoop();
    const listen = parseEndpoint(config.client.listen)!;
    const gatewayLog = logger.component("gateway");
    this.#gateway = new Gateway({
      complaints: () => this.metrics.complaints.recent(),
      backend: this.#backend,
      listen,
      tls: readClientTls(config.client),
      registry: this.metrics.registry,
      tokens: readTokens(config),
      bcryptCost: config.bcryptCost,
      limits: gatewayLimitsOf(config),
      logger: {
        warn: (details, message) => gatewayLog.warn(message, { ...details }),
        error: (details, message) => gatewayLog.error(message, { ...details }),
      },
    });
    this.#metricsListener = metricsListener(this.#backend, this.metrics.registry, (err) =>
      gatewayLog.error("a connection met a fault of this process", { err }),
    );
    if (config.console.listen !== undefined) {
      this.#page = new MasterPage({
        token: ensureToken(config.dataDir),
        backend: this.#backend,
        overview: () => this.#replica.overview(),
        takeLongestWaitMs: () => this.#backend.takeLongestWaitMs(),
        onFault: (error) => logger.error("the page met a fault of this process", { error: String(error) }),
      });
    }
    this.#tlsWatch = new ClientTlsWatch(config.client, (tls) => this.#gateway.renewTls(tls), gatewayLog);
  }

  /** The one of the newest view. */
  get #replica(): Replica {
    return this.#succession.replica;
  }

  #createMetrics(): Metrics {
    return new Metrics({
      members: () => this.#roster.voters,
      nameOf: (member) => this.#nameOf(member),
      serving: () => this.#backend.unready() === undefined,
      regency: () => this.#replica.regency,
      clockBehindMs: () => this.#replica.clockBehindMs,
      certificatesEndAtMs: () => this.#tlsWatch.endsAtMs,
      convictions: () => this.#replica.cluster.convictions,
      restraints: () => this.#backend.restraints,
      progress: () => this.#replica,
      pending: () => this.#backend.pendingCount,
      overBudget: () => this.#replica.store.overBudget,
      isLogDirect: () => this.#log.isDirect,
      logBufferedBytes: () => this.#log.bufferedBytes,
    });
  }

  #createBackend(): ReplicaBackend {
    const { genesis, memberId, self, signer } = this.#files;
    const { requestTimeoutMs, maxPendingRequests } = this.#config.limits;
    return new ReplicaBackend({
      clusterId: genesis.clusterId,
      memberId,
      signatures: doorSignatures(this.#succession, self, signer, new NodeVerifier()),
      members: () => this.#roster.infos(),
      nameOf: (member) => this.#nameOf(member),
      view: viewOf(this.#succession),
      input: (input) => this.#loop.input(input),
      databaseSize: () => this.#state.engine.sizeBytes(),
      stateFindings: this.#findings,
      requestTimeoutMs,
      maxPendingRequests,
      readMode: this.#config.readMode,
      overloaded: () => this.#log.overloaded,
      hanging: () => this.#diskWatch.hanging,
      requestFailed: (count) => {
        this.metrics.requestFailed(count);
        this.#page?.requestFailed(count);
      },
    });
  }

  #createLoop(): HostLoop {
    const backend = this.#backend;
    return new HostLoop({
      replica: this.#succession,
      log: this.#log,
      links: this.#peerLinks.links,
      listener: {
        result: (id, result) => backend.result(id, result),
        clusterResult: (id, result) => backend.clusterResult(id, result),
        fenced: (id) => backend.fenced(id),
        failed: (id, reason) => backend.failed(id, reason),
        revision: (revision) => backend.revision(revision),
        trace: (event) => this.#trace(event),
        tick: (now) => this.#tick(now.monotonicMs),
        slowTurn: (durationMs) => {
          this.metrics.slowTurn();
          this.#logger.warn("the process was held up", { durationMs: Math.round(durationMs) });
        },
        fatal: (error) => this.#fatal(error),
      },
    });
  }

  #tick(monotonicMs: number): void {
    this.#backend.tick(monotonicMs);
    this.#compaction.tick(monotonicMs);
    this.#diskWatch.tick(monotonicMs);
    this.#freeMemory.tick(monotonicMs);
    this.#peerLinks.ration(this.#replica, monotonicMs);
    this.#traceLog.serving(this.#replica.serving, this.#replica.store.revision);
    const isServing = this.#replica.serving && !this.#replica.isAtRest;
    paceCompiler(isServing, this.#backend.pendingCount, monotonicMs, this.#log.bufferedBytes);
    const { membership, isRemoved } = this.#succession;
    const linked = () => membership.n - this.#replica.overview().unlinked.length;
    if (!isRemoved) this.#traceLog.links(monotonicMs, linked, membership.quorum);
    const { outlivedBy } = this.#replica;
    if (outlivedBy !== undefined) this.#fatal(outlived(this.#config.dataDir, outlivedBy));
  }

  #checkSettings(): void {
    warnOfSettings(this.#replica.cluster, this.#files.genesis, this.#config, this.#logger);
  }

  #trace(event: TraceEvent): void {
    this.metrics.trace(event);
    this.#traceLog.write(event);
    this.#findings.trace(event);
    this.#page?.trace(event);
    if (event.kind === "diverged") this.#backend.diverged();
    if (event.kind === "settings") this.#checkSettings();
    if (event.kind === "announced") this.#peerLinks.changeMembers();
    if (event.kind !== "view") return;
    warnOfRole(this.#config, this.#succession, this.#logger);
    if (event.isMember) this.#peerLinks.changeMembers();
    else noteRemoval(this.#config.dataDir, this.#files, this.#succession, this.#logger);
  }

  #nameOf(index: number): string {
    return this.#roster.nameOf(index);
  }

  /** Told when the process cannot go on; set before `start`. */
  onFatal(listener: (error: unknown) => void): void {
    this.#fatal = listener;
  }

  /** Connects to the others and opens the door. Rejects when an address cannot be listened on. */
  async start(early?: EarlyPort): Promise<void> {
    await listening("peer.listen", this.#config.peer.listen, this.#peerLinks.links.listen());
    this.#loop.start();
    const metrics = this.#config.metrics.listen;
    if (metrics !== undefined) {
      await listening("metrics.listen", metrics, this.#metricsListener.listen(parseEndpoint(metrics)!));
    }
    const page = this.#config.console.listen;
    if (page !== undefined) await listening("console.listen", page, this.#page!.listen(parseEndpoint(page)!));
    void holdUntilServing(this.#gateway, () => ({ ...this.report(), headway: this.#replica.headway }));
    const door = { listen: () => this.#gateway.listen(early) };
    const opened = openDoor(door, restoredRootOf(this.#replica.store) !== undefined, this.#logger);
    await listening("client.listen", this.#config.client.listen, opened);
    this.#logger.info("listening", { ...this.addresses(), ...(page && { page }) });
  }

  addresses(): { readonly name: string; readonly client: string; readonly peer: string } {
    return { name: this.#config.name, client: this.#config.client.listen, peer: this.#config.peer.listen };
  }

  /** The live state, only to be read; undefined while it is no whole one. */
  get store(): Store | undefined {
    return this.#backend.unavailable(true) === undefined ? this.#replica.store : undefined;
  }

  report(): MemberReport {
    return reportOf(this.#replica, this.#backend.unavailable() === undefined, (member) =>
      this.#nameOf(member),
    );
  }

  /**
   * Hands over, takes no further request, answers those that are on their way as long as agreement goes on, closes everything
   * and makes it durable.
   */
  async stop(): Promise<void> {
    this.#tlsWatch.stop();
    await handOver(this.#succession, (input) => this.#loop.input(input));
    const patience = setTimeout(() => this.#backend.stop(), STOP_PATIENCE_MS);
    const isAnswering = () => this.#backend.pendingCount > 0;
    const closed = Promise.all([
      this.#gateway.close(isAnswering),
      this.#metricsListener.close(),
      this.#page?.close(),
    ]);
    const { host, port } = parseEndpoint(this.#config.client.listen)!;
    const [kept] = await Promise.all([EarlyPort.take(host, port), closed]);
    clearTimeout(patience);
    this.#backend.stop();
    this.#loop.stop();
    await this.#peerLinks.close();
    await this.#log.close();
    await this.#state.close(this.#succession.store.keepIndex());
    kept?.close();
    this.#lock.release();
  }
}
