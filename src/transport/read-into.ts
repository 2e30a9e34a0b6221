/**
 * Node's `onread` for a socket that was accepted: it offers that only for those that are dialed. As a stream each read takes a
 * buffer of 64 KiB, an object outside V8's heap and a tick, which is more than a vote takes.
 */
import type { Socket } from "node:net";

/** Where Node keeps what `onread` has named (lib/internal/stream_base_commons.js). */
type Inner = Record<symbol, unknown> & { readonly _handle?: { useUserBuffer?(buffer: Buffer): void } | null };

/** All links are read into this, for what is read is taken in before the next read. */
export const readBuffer: Buffer = Buffer.allocUnsafeSlow(64 * 1024);

/** Hands on all that is read from now on; the bytes are only lent. A Node that keeps these things elsewhere reads as a stream. */
export function readInto(socket: Socket, take: (bytes: Uint8Array) => void): void {
  socket.on("data", take);
  const inner = socket as unknown as Inner;
  const symbols = Object.getOwnPropertySymbols(socket);
  const [buffer, callback] = ["kBuffer", "kBufferCb"].map((name) =>
    symbols.find(({ description }) => description === name),
  );
  // What the stream holds already would come after what is read later.
  if (!buffer || !callback || !inner._handle?.useUserBuffer || socket.readableLength > 0) return;
  inner[buffer] = readBuffer;
  inner[callback] = (sizeBytes: number) => take(readBuffer.subarray(0, sizeBytes));
  inner._handle.useUserBuffer(readBuffer);
}
