/**
 * What comes over a TLS connection beside data. A key update has 27 bytes and takes as long as several messages, any number
 * of them may come, and Node says nothing of them: only the bytes on the wire tell.
 */
import type { TLSSocket } from "node:tls";

/** What a record of data has beside it: header, type and tag. */
const RECORD_SIZE_BYTES = 22;

/** The largest record, about. What is here of one that is not complete looks like noise. */
export const TLS_RECORD_SIZE_BYTES: number = 16 * 1024 + 256;

/** The noise of one connection. */
export class TlsNoise {
  readonly #socket: TLSSocket;
  readonly #wire: { readonly bytesRead: number } | undefined;
  #reads = 0;

  constructor(socket: TLSSocket) {
    this.#socket = socket;
    this.#wire = wireOf(socket);
  }

  /** Call it for each piece of data that is read: that is one record. */
  read(): void {
    this.#reads++;
  }

  /**
   * Bytes that came since the connection was made and were neither data nor what data needs; also once it is closed. A few
   * thousand belong to the handshake, and what is still to be read may look like more. Padding counts.
   */
  get sizeBytes(): number {
    const wireSizeBytes = this.#wire?.bytesRead ?? 0;
    return wireSizeBytes - this.#socket.bytesRead - RECORD_SIZE_BYTES * this.#reads;
  }
}

/**
 * The same for TLS 1.2, which has no key updates, and records of many sizes. What counts is those that are still to be read, as
 * they do in TLS 1.3: Node decrypts as many as make 64 KiB of data, in nobody's time.
 */
export class WaitingRecords {
  #count = 0;

  constructor(socket: TLSSocket) {
    const { push } = socket;
    socket.push = (chunk, encoding) => {
      this.#count++;
      return push.call(socket, chunk, encoding);
    };
  }

  read(): void {
    this.#count--;
  }

  get sizeBytes(): number {
    return RECORD_SIZE_BYTES * this.#count;
  }
}

/**
 * The connection below TLS. Node has no other name for it where it makes that one itself, as for links that are dialed; to make
 * it for Node would cost each read there another 2 us (see dialer.ts).
 */
function wireOf(socket: TLSSocket): { readonly bytesRead: number } | undefined {
  const { _handle: handle } = socket as unknown as { _handle?: { _parent?: { bytesRead: number } } | null };
  return handle?._parent;
}
