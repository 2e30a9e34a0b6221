import type { LogError } from "./log-errors.ts";
import type { WriteThreadOptions } from "./write-thread.ts";

/** How a log is opened. */
export interface LogOptions extends WriteThreadOptions {
  /** Cluster and member that this log belongs to, at most 64 bytes: a log of another one is refused. */
  readonly owner: Uint8Array;
  /** The disk failed: nothing is acknowledged any more, and the process must stop. Called once. */
  readonly onFailure: (error: LogError) => void;
  /** A record could not be read again. The log goes on. */
  readonly onUnreadable?: (path: string, error: unknown) => void;
  /** Size of a segment file, 16 MiB by default; a multiple of 512. */
  readonly segmentSizeBytes?: number;
  /** All that may wait in memory for the disk, 128 MiB by default; `append` throws beyond. */
  readonly maxBufferedBytes?: number;
  /** Records that nobody syncs are made durable after about this time, 50 ms by default. */
  readonly writeDelayMs?: number;
  /** After at least this idle time a marker proves the last write to be durable, 10 ms by default. */
  readonly markerDelayMs?: number;
}
