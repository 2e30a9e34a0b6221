/** Damaged streams for the reader of a link's frames: however they are cut into chunks, it finds what a plain reading does. */
import { toHex } from "../../src/base/bytes.ts";
import type { Prng } from "../../src/base/prng.ts";
import { encodeFrameHeader, FRAME_HEADER_SIZE_BYTES, FrameReader } from "../../src/transport/frame.ts";
import { damaged } from "./damage.ts";

const FRAME_SIZE_MAX_BYTES = 24;
const TOO_LARGE = "too large";

function readPlainly(stream: Buffer): string[] {
  const found: string[] = [];
  for (let at = 0; at + FRAME_HEADER_SIZE_BYTES <= stream.length;) {
    const length = stream.readUInt32BE(at);
    if (length > FRAME_SIZE_MAX_BYTES) return [...found, TOO_LARGE];
    at += FRAME_HEADER_SIZE_BYTES + length;
    if (length > 0 && at <= stream.length) found.push(toHex(stream.subarray(at - length, at)));
  }
  return found;
}

function readInChunks(stream: Buffer, prng: Prng): string[] {
  const found: string[] = [];
  const reader = new FrameReader(FRAME_SIZE_MAX_BYTES, (message) => found.push(toHex(message)) > 0);
  for (let at = 0; at < stream.length;) {
    const chunk = stream.subarray(at, at + prng.between(1, prng.pick([2, 8, 200])));
    if (!reader.read(chunk)) return [...found, TOO_LARGE];
    at += chunk.length;
  }
  return found;
}

/** Gives the reader so many streams, and returns that number. Throws with the stream at the first fault. */
export function fuzzFrames(prng: Prng, rounds: number): number {
  const frame = () => {
    const message = Uint8Array.from({ length: prng.below(FRAME_SIZE_MAX_BYTES + 2) }, () => prng.below(4));
    return [encodeFrameHeader(message.length), message];
  };
  for (let round = 0; round < rounds; round++) {
    const stream = damaged(prng, Buffer.concat(Array.from({ length: prng.between(1, 6) }, frame).flat()));
    try {
      const [found, expected] = [readInChunks(stream, prng).join(), readPlainly(stream).join()];
      if (found !== expected) throw new Error(`[${found}] instead of [${expected}]`);
    } catch (error) {
      throw new Error(`frames of ${toHex(stream)}`, { cause: error });
    }
  }
  return rounds;
}
