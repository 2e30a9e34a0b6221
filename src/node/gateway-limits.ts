/** What the config of a master changes of the door's bounds. */
import { DEFAULT_LIMITS, type GatewayLimits } from "../gateway/limits.ts";
import type { Config } from "./config.ts";
import { clientConnectionsMax } from "./open-files.ts";

/** As in etcd, a message may be so much longer than the longest write, which then has an error of its own. */
const MESSAGE_MARGIN_BYTES = DEFAULT_LIMITS.messageSizeBytesMax - DEFAULT_LIMITS.requestSizeBytesMax;

export function gatewayLimitsOf({ limits, tokenLifeSeconds }: Config): Partial<GatewayLimits> {
  return {
    connectionsMax: Math.min(DEFAULT_LIMITS.connectionsMax, clientConnectionsMax()),
    pendingRequestsPerClientMax: Math.ceil(limits.maxPendingRequests / 2),
    clientMemorySizeBytesMax: limits.clientMemoryMib * 1024 * 1024,
    progressNotifyIntervalMs: limits.progressNotifyIntervalMs,
    requestSizeBytesMax: limits.maxRequestBytes,
    messageSizeBytesMax: limits.maxRequestBytes + MESSAGE_MARGIN_BYTES,
    streamsPerConnectionMax: limits.maxConcurrentStreams,
    keepAlive: { intervalMs: limits.keepAliveIntervalMs, timeoutMs: limits.keepAliveTimeoutMs },
    pingMinTimeMs: limits.keepAliveMinTimeMs,
    ...(tokenLifeSeconds === undefined ? {} : { tokenLifeMs: tokenLifeSeconds * 1000 }),
  };
}
