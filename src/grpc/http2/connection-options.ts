/** What a connection is given, and whom it tells. */
import type { ConnectionMemory } from "../memory.ts";
import type { Turns } from "../turns.ts";
import type { RequestHead } from "./hpack.ts";
import type { Http2Stream } from "./stream.ts";
import type { Waste } from "./waste.ts";

export interface ConnectionOptions {
  /** Open streams; more are refused. */
  readonly streamsMax: number;
  readonly headerListSizeBytesMax: number;
  /** What a client may send on one stream before we acknowledge. */
  readonly streamWindowBytes: number;
  /** The same for the connection. */
  readonly connectionWindowBytes: number;
  readonly resetBurst: number;
  readonly resetRatePerSecond: number;
  /** A new connection has so long to send its preface and settings. */
  readonly handshakeTimeoutMs: number;
  /** A stream of which nothing is read for so long, or twice that, while something waits, is reset. */
  readonly unreadTimeoutMs: number;
  /** The least time between pings of the client (ping-policy.ts); 0: any. */
  readonly pingMinTimeMs: number;
  /** Shared by all connections. */
  readonly turns: Turns;
  readonly waste: Waste;
  /** Counts what this connection makes us hold; it calls `destroy` when that is too much. */
  readonly memory: ConnectionMemory;
}

export interface ConnectionEvents {
  /** A request, its headers maybe longer than allowed once decoded; sets `stream.events` before it returns. */
  request(stream: Http2Stream, head: RequestHead): void;
  /** A fault of our own; the connection ends over it. */
  fault(error: unknown): void;
  closed(): void;
}
