/** The door: etcd's API on one port, in front of a backend. */

import { Registry } from "prom-client";
import { watchHeap } from "../grpc/heap-watch.ts";
import { Waste } from "../grpc/http2/waste.ts";
import { ClientMemory } from "../grpc/memory.ts";
import type { CallContext, Traffic } from "../grpc/server/call-work.ts";
import { DeadlineQueue } from "../grpc/server/deadline.ts";
import { Dispatcher } from "../grpc/server/dispatcher.ts";
import { InnerCalls } from "../grpc/server/inner-call.ts";
import type { LeaderStreams } from "../grpc/server/leader-streams.ts";
import { LongMessages } from "../grpc/server/long-messages.ts";
import type { Method } from "../grpc/server/method.ts";
import { GrpcCode, type GrpcStatus } from "../grpc/status.ts";
import { Turns } from "../grpc/turns.ts";
import { EngineCorruptError } from "../store/engine.ts";
import { onPulse } from "../transport/pulse.ts";
import type { TokenKind } from "./auth/tokens.ts";
import type { Backend } from "./backend.ts";
import type { EarlyPort } from "./early-port.ts";
import { BACKEND_STATUS, statusOfThrown } from "./errors.ts";
import type { OnRefused } from "./handshakes.ts";
import { HttpEndpoints } from "./http-endpoints.ts";
import { JsonGateway } from "./json/json-gateway.ts";
import { DEFAULT_LIMITS, type GatewayLimits } from "./limits.ts";
import { type GatewayTls, Listener } from "./listener.ts";
import { registerGatewayMetrics } from "./metrics.ts";
import { AuthService } from "./services/auth-service.ts";
import { checkMethods } from "./services/check-service.ts";
import { ClusterService } from "./services/cluster-service.ts";
import { afterStart, ServiceContext } from "./services/context.ts";
import { type Complaint, convictionMethods } from "./services/convictions-service.ts";
import { electionMethods } from "./services/election-service.ts";
import { HealthService } from "./services/health-service.ts";
import { KvService } from "./services/kv-service.ts";
import { LeaseService } from "./services/lease-service.ts";
import { lockMethods } from "./services/lock-service.ts";
import { MaintenanceService } from "./services/maintenance-service.ts";
import { partyMethods } from "./services/parties-service.ts";
import { SettingsService } from "./services/settings-service.ts";
import { signedStateMethods } from "./services/signed-state-service.ts";
import { softwareMethods } from "./services/software-service.ts";
import { WatchService } from "./services/watch-service.ts";
import { WatchHubs } from "./watch/watch-hubs.ts";

/** The little that the door needs of a logger (pino's fits). */
export interface GatewayLogger {
  warn(details: object, message: string): void;
  error(details: object, message: string): void;
}

/** Any stranger can have its certificate refused: the log tells of one in so much time. */
const REFUSAL_INTERVAL_MS = 60_000;

/** The client itself sees only that its connection ends. One that shows no certificate is told so by TLS. */
function refusalLog(logger: GatewayLogger | undefined): OnRefused {
  let quietUntilMs = 0;
  return (address, reason, readName) => {
    if (performance.now() < quietUntilMs) return;
    quietUntilMs = performance.now() + REFUSAL_INTERVAL_MS;
    logger?.warn({ address, reason, commonName: readName() }, "a client was refused for its certificate");
  };
}

export interface GatewayOptions {
  readonly backend: Backend;
  /** Those of the last minute. */
  readonly complaints?: () => readonly Complaint[];
  readonly listen: { readonly host: string; readonly port: number };
  /** Without it the port speaks plain HTTP. */
  readonly tls?: GatewayTls | undefined;
  /** Where the door's metrics go and what /metrics shows; one of its own if there is none. */
  readonly registry?: Registry | undefined;
  readonly logger?: GatewayLogger | undefined;
  /** What users show after they have given their password; simple tokens if left out. */
  readonly tokens?: TokenKind | undefined;
  /** Of the hashes of new passwords; etcd's if left out. */
  readonly bcryptCost?: number;
  /** What differs from DEFAULT_LIMITS. */
  readonly limits?: Partial<GatewayLimits> | undefined;
}

const MONITOR_INTERVAL_MS = 200;
/** To hand the lead on takes less. A kube-apiserver whose watch is refused in that moment lists everything anew. */
const HAND_OVER_MS = 200;
const CLOSE_GRACE_MS = 1_000;

export class Gateway {
  readonly registry: Registry;
  readonly #options: GatewayOptions;
  readonly #limits: GatewayLimits;
  readonly #context: ServiceContext;
  readonly #hubs: WatchHubs;
  readonly #leaderStreams: LeaderStreams;
  readonly #health: HealthService;
  readonly #listener: Listener;
  readonly #deadlines: DeadlineQueue;
  #stopMonitor: (() => void) | undefined;
  #memory: ClientMemory;
  readonly #endHeapWatch: () => void;
  #connectionsEnded = 0;
  #leaderlessSinceMs: number | undefined;
  #unavailableSinceMs: number | undefined;

  constructor(options: GatewayOptions) {
    this.#options = options;
    this.#limits = { ...DEFAULT_LIMITS, ...options.limits };
    this.registry = options.registry ?? new Registry();
    const context = new ServiceContext(options.backend, this.#limits, options.tokens);
    this.#context = context;
    const onFault = (error: unknown) =>
      options.logger?.error({ err: error }, "a connection met a fault of this process");
    this.#deadlines = new DeadlineQueue(onFault);
    const turns = new Turns(onFault);
    this.#hubs = new WatchHubs(context, turns);
    this.#health = new HealthService(context, turns);
    const etcdMethods: readonly Method[] = [
      ...new KvService(context).methods,
      ...new WatchService(context, this.#hubs).methods,
      ...new LeaseService(context).methods,
      ...new ClusterService(context).methods,
      ...new MaintenanceService(context).methods,
      ...new AuthService(context, options.bcryptCost).methods,
      ...new SettingsService(context).methods,
      ...convictionMethods(context, options.complaints),
      ...softwareMethods(context),
      ...partyMethods(context),
      ...checkMethods(context),
      ...signedStateMethods(context),
      ...this.#health.methods,
    ];
    const memory = (this.#memory = new ClientMemory(this.#limits.clientMemorySizeBytesMax));
    this.#endHeapWatch = watchHeap(memory);
    const traffic: Traffic = { receivedBytes: 0, sentBytes: 0 };
    const { messageSizeBytesMax, progressTimeoutMs, unpackedBytesPerSecondMax: perSecond } = this.#limits;
    const calls: CallContext = {
      messageSizeBytesMax,
      progressTimeoutMs,
      deadlines: this.#deadlines,
      traffic,
      turns,
      unpacked: new Waste({ burst: messageSizeBytesMax + perSecond / 4, perSecond }),
      // A twentieth of the thread.
      unpackingTime: new Waste({ burst: 100, perSecond: 50 }),
      longMessages: new LongMessages(messageSizeBytesMax),
      noRoom: BACKEND_STATUS.tooManyRequests,
      statusOfThrown: (error, method) => this.#statusOfThrown(error, method),
    };
    const inner = new InnerCalls(etcdMethods, calls);
    const methods = [...etcdMethods, ...lockMethods(inner), ...electionMethods(inner, context.unread)];
    const dispatcher = new Dispatcher({
      methods,
      leaderMissing: () => (this.#lacksLeader() ? BACKEND_STATUS.noLeader : undefined),
      context: calls,
    });
    this.#leaderStreams = dispatcher.leaderStreams;
    const jsonMethods = methods.map((method) => afterStart(context, method));
    const json = new JsonGateway(new InnerCalls(jsonMethods, calls), messageSizeBytesMax, dispatcher);
    this.#listener = new Listener({
      limits: this.#limits,
      turns,
      memory,
      tls: options.tls,
      endpoints: new HttpEndpoints(context, this.registry),
      onGrpc: (connection, stream, head) => dispatcher.dispatch(connection, stream, head),
      onJson: (exchange) => json.handle(exchange),
      onRefusedCertificate: refusalLog(options.logger),
      isJsonStream: (path) => json.isStream(path),
      onFault,
    });
    registerGatewayMetrics(this.registry, {
      context,
      methods,
      hubs: this.#hubs,
      listener: this.#listener,
      memory,
      traffic,
      versions: dispatcher.versions,
    });
  }

  /** Listens; rejects when the address is taken. Gives the port, which is a free one if 0 was asked for. */
  async listen(early?: EarlyPort): Promise<{ port: number }> {
    const { host, port } = this.#options.listen;
    const listening = await this.#listener.listen(host, port, early);
    this.#stopMonitor = onPulse(MONITOR_INTERVAL_MS, () => {
      try {
        this.#watchBackend();
      } catch (error) {
        this.#options.logger?.error({ err: error }, "looking after the watches met a fault of this process");
      }
    });
    return listening;
  }

  /** While a master starts: keeps new gRPC connections waiting, and calls over HTTP/1.1, whose connections probes need. */
  hold(isHeld: boolean): void {
    this.#context.isStarting = isHeld;
    this.#listener.hold(isHeld);
  }

  /** New certificates for the handshakes to come. */
  renewTls(settings: GatewayTls): void {
    this.#listener.renewTls(settings);
  }

  /** Ends all calls and connections, but none while `isAnswering` says that requests wait for agreement. */
  async close(isAnswering = (): boolean => false): Promise<void> {
    this.#stopMonitor?.();
    this.#hubs.abort("stopped");
    this.#endHeapWatch();
    this.#hubs.close();
    await this.#listener.close(CLOSE_GRACE_MS, isAnswering);
    this.#deadlines.stop();
  }

  /** Ends streams that wait in vain, and wakes watches that waited for the backend. */
  #watchBackend(): void {
    const { backend } = this.#context;
    const { endedTotal, sizeBytes } = this.#memory;
    if (endedTotal > this.#connectionsEnded) {
      const details = { connections: endedTotal - this.#connectionsEnded, stillHeldBytes: sizeBytes };
      this.#options.logger?.warn(
        details,
        "client connections were ended: they made this process hold too much",
      );
      this.#connectionsEnded = endedTotal;
    }
    const now = performance.now();
    const timeoutMs = this.#limits.noLeaderStreamTimeoutMs;
    this.#leaderlessSinceMs = backend.hasLeader() ? undefined : (this.#leaderlessSinceMs ?? now);
    if (this.#leaderlessSinceMs !== undefined && now - this.#leaderlessSinceMs >= timeoutMs) {
      this.#leaderStreams.end(BACKEND_STATUS.noLeader);
    }
    const reason = backend.unavailable();
    this.#unavailableSinceMs = reason === undefined ? undefined : (this.#unavailableSinceMs ?? now);
    if (reason === undefined) this.#hubs.goOn();
    else if (backend.isRemoved() || now - this.#unavailableSinceMs! >= timeoutMs)
      this.#hubs.abortInTurns(reason);
    this.#health.tick();
  }

  /** Requests that are wrong get etcd's answer; a fault of our own is logged and shown as what it is. */
  #statusOfThrown(error: unknown, { kind, path }: Method): GrpcStatus {
    // Who meets damage in the state has it mended.
    if (error instanceof EngineCorruptError) this.#options.backend.store.noteDamage();
    const status = statusOfThrown(error, kind);
    if (status !== undefined) return status;
    this.#options.logger?.error({ err: error, path }, "a request met a fault of this process");
    const message = error instanceof Error ? error.message : String(error);
    return { code: GrpcCode.unknown, message: `kmmr: ${message}` };
  }

  #lacksLeader(): boolean {
    if (this.#leaderlessSinceMs === undefined || this.#context.backend.hasLeader()) return false;
    const patienceMs = Math.min(HAND_OVER_MS, this.#limits.noLeaderStreamTimeoutMs);
    return performance.now() - this.#leaderlessSinceMs >= patienceMs;
  }
}
