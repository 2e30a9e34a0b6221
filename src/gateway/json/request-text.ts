/** The bytes of a request by the text that stands for it. */
import { endOfString, NAME_LENGTH_MAX } from "../../base/json-text.ts";
import { EXACT_NUMBER, JsonMessageError, messageOfJson } from "../../grpc/protobuf/json-reader.ts";
import { encodeMessage, type MessageType } from "../../grpc/protobuf/message-type.ts";

/** A request in JSON takes so many times the bytes of the same in protobuf: base64 and names. */
export const JSON_PART = 1.5;
/** Of objects, lists and what is in them. A request may be large; one of so many parts only keeps others waiting. */
const VALUES_MAX = 20_000;
const REST_OF_NUMBER = /[-+.\deE]{0,64}/y;
const EXACT_NUMBER_OPENS = JSON.stringify(EXACT_NUMBER).slice(0, -1);

/** An empty text stands for the empty message. Throws JsonMessageError. */
export function messageOf(type: MessageType, text: string): Buffer {
  return encodeMessage(type, messageOfJson(type, text.trim() === "" ? {} : parse(text)));
}

function parse(given: string): unknown {
  const text = prepared(given);
  try {
    return JSON.parse(text);
  } catch (error) {
    const { message } = error as SyntaxError;
    const [, position] = /at position (\d+)/.exec(message) ?? [];
    const isCutShort = message.includes("end of JSON") || Number(position) >= text.length;
    throw new JsonMessageError(isCutShort ? "unexpected EOF" : message);
  }
}

/**
 * The text with an EXACT_NUMBER for each one that JSON.parse would round, as it would the ids of leases. Throws
 * JsonMessageError for what would cost too much to parse.
 */
function prepared(text: string): string {
  const pieces: string[] = [];
  let piecesEnd = 0;
  let values = 0;
  let numbers = 0;
  let lastStringLength = 0;
  for (let at = 0; at < text.length; at++) {
    const character = text[at]!;
    const start = at;
    if (character === '"') {
      at = endOfString(text, start);
      lastStringLength = at - start - 1;
    } else if (character === ":") {
      if (lastStringLength > NAME_LENGTH_MAX)
        throw new JsonMessageError(`a field's name has more than ${NAME_LENGTH_MAX} characters`);
    } else if (character === "," || character === "{" || character === "[") values++;
    else if (character === "-" || (character >= "0" && character <= "9")) {
      numbers++;
      REST_OF_NUMBER.lastIndex = start + 1;
      at += REST_OF_NUMBER.exec(text)![0].length;
      const number = text.slice(start, at + 1);
      if (Math.abs(Number(number)) > Number.MAX_SAFE_INTEGER) {
        pieces.push(text.slice(piecesEnd, start), `${EXACT_NUMBER_OPENS}${number}"`);
        piecesEnd = at + 1;
      }
    }
    if (values > VALUES_MAX || numbers > VALUES_MAX)
      throw new JsonMessageError(`a request has more than ${VALUES_MAX} values`);
  }
  return pieces.length === 0 ? text : [...pieces, text.slice(piecesEnd)].join("");
}
