/** The connection below a socket of Node's, with or without TLS. */
import type { Socket } from "node:net";

/** Node's own object for it. */
export interface Wire {
  /** Negative on Windows. */
  readonly fd: number;
  readonly bytesRead: number;
  /** What Node believes: to start and to stop do not change it. */
  reading: boolean;
  readStart(): void;
  readStop(): void;
}

/**
 * Undefined once the socket is destroyed. Node has no other name for it where it makes that connection itself, as for links that are
 * dialed; to make it for Node would cost each read there another 2 us (see dialer.ts).
 */
export function wireOf(socket: Socket): Wire | undefined {
  const { _handle: handle } = socket as unknown as { _handle?: (Wire & { _parent?: Wire }) | null };
  return handle?._parent ?? handle ?? undefined;
}
