/** Node goes on filling a stream that is paused, up to a number of bytes: of which each may come in a buffer of its own. */
import type { Readable } from "node:stream";
import { BUFFER_SIZE_BYTES, type CountBytes, ownCopy } from "./held-bytes.ts";

/**
 * Gives each piece that is read from now on memory of its own, so that it keeps no more than is counted. Node cuts what comes
 * over TLS from buffers of 64 KiB, which all connections share.
 */
export function readOwnPieces(stream: Readable): void {
  const { push } = stream;
  stream.push = (chunk: Buffer | null, encoding) =>
    push.call(
      stream,
      chunk !== null && chunk.buffer.byteLength > chunk.length ? ownCopy(chunk) : chunk,
      encoding,
    );
}

/** Counts what waits in a stream that is read by its `data` events. Returns what ends that, and gives all back. */
export function countUnread(stream: Readable, count: CountBytes): () => void {
  let pieces = 0;
  let countedBytes = 0;
  let isOver = false;
  const recount = (): void => {
    const unreadBytes = isOver ? 0 : stream.readableLength;
    if (unreadBytes === 0) pieces = 0;
    const moreBytes = unreadBytes + pieces * BUFFER_SIZE_BYTES - countedBytes;
    countedBytes += moreBytes;
    if (moreBytes !== 0) count(moreBytes);
  };
  // No event tells of what is only put by.
  const { push } = stream;
  stream.push = (chunk, encoding) => {
    pieces++;
    const wantsMore = push.call(stream, chunk, encoding);
    recount();
    return wantsMore;
  };
  stream.on("data", () => {
    if (pieces > 0) pieces--;
    recount();
  });
  return () => {
    isOver = true;
    recount();
  };
}

/** The same for a stream that nobody reads yet. Returns what ends that; nothing is given back. */
export function countWaiting(stream: Readable, count: CountBytes): () => void {
  const { push } = stream;
  stream.push = (chunk: Buffer | null, encoding) => {
    if (chunk !== null) count(chunk.length + BUFFER_SIZE_BYTES);
    return push.call(stream, chunk, encoding);
  };
  count(stream.readableLength);
  return () => {
    stream.push = push;
  };
}

/** Destroys such a stream where what waits in it counts for more than this. Returns what ends that. */
export function limitWaiting(stream: Readable, sizeBytesMax: number): () => void {
  let sizeBytes = 0;
  return countWaiting(stream, (moreBytes) => {
    sizeBytes += moreBytes;
    if (sizeBytes > sizeBytesMax) stream.destroy();
  });
}

/** All that waits in a paused stream, or null. Without a size `read` gives the first piece alone. */
export function readWaiting(stream: Readable): Buffer | null {
  return stream.read(stream.readableLength);
}
