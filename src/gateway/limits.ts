import { CLIENT_MESSAGE_SIZE_BYTES_MAX, REQUEST_SIZE_BYTES_MAX } from "../base/limits.ts";
import type { KeepAlive } from "../grpc/http2/keep-alive.ts";
import { WASTE_LIMITS, type WasteLimits } from "../grpc/http2/waste.ts";
import { NOISE_LIMITS, type NoiseLimits } from "./noisy-clients.ts";

/** Every bound of the door. Defaults are etcd's where etcd has one. */
export interface GatewayLimits {
  /** Largest write, as etcd would marshal it for agreement ("request is too large"). */
  readonly requestSizeBytesMax: number;
  /** Largest gRPC message received (ResourceExhausted). */
  readonly messageSizeBytesMax: number;
  /** Open calls of one connection; a client that wants more waits (HTTP/2 MAX_CONCURRENT_STREAMS). */
  readonly streamsPerConnectionMax: number;
  /** Connections, with those in their handshakes; for one more the client that has most loses one (places.ts). */
  readonly connectionsMax: number;
  /** Requests of one client that wait for agreement; more are refused, so that others find room. */
  readonly pendingRequestsPerClientMax: number;
  /** What all clients together may make this process hold (grpc/memory.ts); above it connections are ended. */
  readonly clientMemorySizeBytesMax: number;
  /** Of one client, beyond what messages usually unpack to. At once it may have a quarter of that and a largest message. */
  readonly unpackedBytesPerSecondMax: number;
  /** A message that was begun has so long to be complete, and a client so long to read on in its answer. */
  readonly progressTimeoutMs: number;
  /** The same for all else that waits to be read over HTTP/2. Long, for clients say by the megabyte that they have read on. */
  readonly unreadTimeoutMs: number;
  /** A connection may have this many streams reset at once, and so many a second after that. */
  readonly streamResetBurst: number;
  readonly streamResetRatePerSecond: number;
  /** A stream that has so much unsent is fed no more until all of it went out. */
  readonly streamBufferSizeBytesMax: number;
  readonly watchersPerStreamMax: number;
  /** Keep-alives of one stream that are not answered yet; above it the stream is not read. */
  readonly keepAlivesPerStreamMax: number;
  /** Interval of the progress notifications of watchers that asked for them; at least 100. */
  readonly progressNotifyIntervalMs: number;
  /** Streams opened with `hasleader` are ended after so long without a leader. */
  readonly noLeaderStreamTimeoutMs: number;
  /** A new connection has so long to say which protocol it speaks, and to finish the TLS handshake. */
  readonly handshakeTimeoutMs: number;
  /** How long a simple token is good without use. */
  readonly tokenLifeMs: number;
  /** Pings to clients that say nothing. */
  readonly keepAlive: KeepAlive;
  /** The least time between pings of a client (grpc/http2/ping-policy.ts); 0: any. */
  readonly pingMinTimeMs: number;
  /** TLS that carries no data. */
  readonly noise: NoiseLimits;
  /** Frames of HTTP/2 that are of no use. */
  readonly waste: WasteLimits;
}

const MIB = 1024 * 1024;

export const DEFAULT_LIMITS: GatewayLimits = {
  requestSizeBytesMax: REQUEST_SIZE_BYTES_MAX,
  messageSizeBytesMax: CLIENT_MESSAGE_SIZE_BYTES_MAX,
  streamsPerConnectionMax: 4096,
  connectionsMax: 20_000,
  pendingRequestsPerClientMax: 8192,
  clientMemorySizeBytesMax: 1024 * MIB,
  unpackedBytesPerSecondMax: 8 * MIB,
  progressTimeoutMs: 30_000,
  unreadTimeoutMs: 600_000,
  // kube-apiservers end watches by resetting them, thousands at once when they restart.
  streamResetBurst: 100_000,
  streamResetRatePerSecond: 20_000,
  streamBufferSizeBytesMax: MIB,
  watchersPerStreamMax: 65_536,
  keepAlivesPerStreamMax: 1024,
  progressNotifyIntervalMs: 5_000,
  noLeaderStreamTimeoutMs: 3_000,
  handshakeTimeoutMs: 10_000,
  tokenLifeMs: 300_000,
  keepAlive: { intervalMs: 7_200_000, timeoutMs: 20_000 },
  pingMinTimeMs: 0,
  noise: NOISE_LIMITS,
  waste: WASTE_LIMITS,
};
