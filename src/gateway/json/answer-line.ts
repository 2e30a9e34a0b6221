/** The line that stands for one answer of a stream. */
import { jsonOf } from "../../grpc/protobuf/json-writer.ts";
import type { MessageType } from "../../grpc/protobuf/message-type.ts";
import type { Exchange } from "./exchange.ts";

/** Text of an answer that is written at once. */
const PART_LENGTH = 64 * 1024;

/**
 * Its parts, of which some may be empty. A long line is made twice where the exchange has to know its size first: all of it
 * at once could be hundreds of MiB.
 */
export function* lineOf(
  type: MessageType,
  answer: Buffer,
  exchange: Exchange,
): Generator<string, void, void> {
  if (exchange.keepTogether !== undefined) {
    let sizeBytes = 0;
    for (const part of partsOf(type, answer)) {
      if (sizeBytes === 0 && part.endsWith("\n")) return yield part;
      sizeBytes += Buffer.byteLength(part);
      yield "";
    }
    exchange.keepTogether(sizeBytes);
  }
  yield* partsOf(type, answer);
}

function* partsOf(type: MessageType, answer: Buffer): Generator<string, void, void> {
  let text = '{"result":';
  for (const part of jsonOf(type, answer)) {
    if (text.length >= PART_LENGTH) {
      yield text;
      text = "";
    }
    text += part;
  }
  yield `${text}}\n`;
}
