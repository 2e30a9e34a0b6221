/**
 * What comes over a TLS connection beside data. A key update has 27 bytes and takes as long as several messages, any number
 * of them may come. So it is with empty records, and with what follows the other end's goodbye. The bytes on the wire tell of all.
 */
import type { TLSSocket } from "node:tls";
import { type Wire, wireOf } from "./wire.ts";

/** What a record of data has beside it in TLS 1.3: header, type and tag. */
const RECORD_SIZE_BYTES = 22;

/** Node joins a record to the piece before it where that takes some hundred bytes on the wire, and none that takes less than this. */
const JOINED_SIZE_BYTES_MIN = 256;

/** The largest record, about. What is here of one that is not complete looks like noise. */
export const TLS_RECORD_SIZE_BYTES: number = 16 * 1024 + 256;

/** Its record, with the message's header and its one byte. */
export const KEY_UPDATE_SIZE_BYTES: number = RECORD_SIZE_BYTES + 5;

/**
 * Tells of each key update while it is made: thousands fit one read, and thousands of reads one turn of the event loop.
 * A read goes on after the socket is destroyed. For a connection whose handshake is done.
 */
export function onKeyUpdate(socket: TLSSocket, told: () => void): void {
  socket.on("keylog", (line: Buffer) => {
    // It holds the new secret.
    line.fill(0);
    told();
  });
}

/**
 * Tells, once, that the client of a connection whose handshake is done begins another one, as TLS 1.2 can. OpenSSL refuses each only when it has
 * all of its hello, which can come byte by byte: the caller has to end the connection. The read goes on all the same.
 */
export function onSecondHandshake(socket: TLSSocket, told: () => void): void {
  socket.disableRenegotiation();
  socket.once("error", (error: NodeJS.ErrnoException) => {
    if (error.code === "ERR_TLS_RENEGOTIATION_DISABLED") told();
  });
}

/** The noise of one connection whose handshake is done. */
export class TlsNoise {
  readonly #socket: TLSSocket;
  readonly #wire: Wire | undefined;
  readonly #recordSizeBytes: number;
  /** What the records that were read have needed beside their data. */
  #neededSizeBytes = 0;

  /** `recordSizeBytes`: by `recordSizeBytesOf`, where it may be TLS 1.2. */
  constructor(socket: TLSSocket, recordSizeBytes: number = RECORD_SIZE_BYTES) {
    this.#socket = socket;
    this.#wire = wireOf(socket);
    this.#recordSizeBytes = recordSizeBytes;
  }

  /**
   * Call it for each piece of data that is read: that is one record, and those that Node may have joined to it.
   *
   * @param joinedMax where more is known of how a correct sender cuts its records: room that it does not need could hide anything
   */
  read(sizeBytes: number, joinedMax = Number.POSITIVE_INFINITY): void {
    const joined = Math.min(Math.floor(sizeBytes / JOINED_SIZE_BYTES_MIN), joinedMax);
    this.#neededSizeBytes += this.#recordSizeBytes * (1 + joined);
  }

  /**
   * Bytes that came since the connection was made and were neither data nor what data needs; also once it is closed. A few
   * thousand belong to the handshake, and what is still to be read may look like more. Padding counts. Long records
   * leave room for up to a twelfth of their size that is not seen here: key updates have to be counted apart.
   */
  get sizeBytes(): number {
    const besideSizeBytes = (this.#wire?.bytesRead ?? 0) - this.#socket.bytesRead;
    // What records have not needed cannot be saved up for later.
    this.#neededSizeBytes = Math.min(this.#neededSizeBytes, besideSizeBytes);
    return besideSizeBytes - this.#neededSizeBytes;
  }
}

/** What a record of data has beside it: header, tag, and type or nonce. With CBC it is the most that an honest sender needs. */
export function recordSizeBytesOf(socket: TLSSocket): number {
  if (socket.getProtocol() !== "TLSv1.2") return RECORD_SIZE_BYTES;
  const { standardName } = socket.getCipher();
  if (standardName.includes("_CHACHA20_")) return 21;
  return standardName.includes("_CBC_") ? 85 : 29;
}
