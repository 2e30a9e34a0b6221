/** Damaged bytes for what the door reads beside protobuf: JSON, frames of WebSockets, tokens. */
import { createHmac, generateKeyPairSync } from "node:crypto";
import type { Prng } from "../../src/base/prng.ts";
import { JwtTokens } from "../../src/gateway/auth/jwt.ts";
import { SimpleTokens, type TokenKind } from "../../src/gateway/auth/tokens.ts";
import { messageOf } from "../../src/gateway/json/request-text.ts";
import { ROUTES } from "../../src/gateway/json/routes.ts";
import { NoObjectError, ValueSplitter } from "../../src/gateway/json/value-splitter.ts";
import { FrameReader, frameHead, Opcode, WebSocketError } from "../../src/gateway/json/websocket-frames.ts";
import { LocalBackend } from "../../src/gateway/testing/local-backend.ts";
import { JsonMessageError } from "../../src/grpc/protobuf/json-reader.ts";
import { decodeMessage, type MessageType } from "../../src/grpc/protobuf/message-type.ts";
import { ProtoError } from "../../src/grpc/protobuf/proto-reader.ts";
import type { AuthBook } from "../../src/store/auth-book.ts";
import { damaged } from "./damage.ts";

/** Of every kind, and at the ends of each. */
const JSON_VALUES = [
  ...[
    "0",
    "1",
    "-1",
    "1.5",
    "1e400",
    "-0",
    "2147483648",
    "4294967296",
    "9007199254740993",
    "1e19",
    "true",
    "null",
  ],
  ...[
    '""',
    '"YQ=="',
    '"AA"',
    '"="',
    '"7"',
    '"-9223372036854775808"',
    '"9223372036854775807"',
    '"18446744073709551615"',
  ],
  ...['"\\ud800"', '"é}\\"{"', "[]", "[null]", "[[1]]", "{}", '{"__proto__":{}}'],
];
const FITTING: Readonly<Record<string, string>> = { bool: "true", bytes: '"YQ=="', string: '"a"' };
const REQUESTS = [...new Set([...ROUTES.values()].map(({ request }) => request))];

/** A message of this type, with fields that often are of another kind than they should be. */
function jsonOf(prng: Prng, type: MessageType, depth: number): string {
  const fields = type.fields
    .filter(() => prng.chance(depth > 3 ? 0.1 : 0.5))
    .map(({ name, kind, repeated, valueNames }) => {
      const one = (): string => {
        if (prng.chance(0.15)) return prng.pick(JSON_VALUES);
        if (typeof kind === "function") return jsonOf(prng, kind(), depth + 1);
        return valueNames === undefined ? (FITTING[kind] ?? "3") : `"${prng.pick(valueNames)}"`;
      };
      return `"${name}":${repeated && prng.chance(0.95) ? `[${one()},${one()}]` : one()}`;
    });
  return `{${fields.join(",")}}`;
}

function perhapsDamaged(prng: Prng, bytes: Buffer): Buffer {
  return prng.chance(0.5) ? bytes : damaged(prng, bytes);
}

/** A reader of a stream must see the same however that is cut, up to where it refuses it. */
function readInParts(
  prng: Prng,
  bytes: Buffer,
  refusal: new () => Error,
  open: (seen: string[]) => (chunk: Buffer) => void,
): void {
  const [whole, cut] = [bytes.length, prng.between(1, 9)].map((sizeBytes) => {
    const seen: string[] = [];
    const push = open(seen);
    try {
      for (let at = 0; at < bytes.length; at += sizeBytes)
        push(Buffer.from(bytes.subarray(at, at + sizeBytes)));
    } catch (error) {
      if (!(error instanceof refusal)) throw error;
      seen.push(error.message);
    }
    return seen.join("");
  });
  if (whole !== cut) throw new Error(`it is ${whole} as a whole, and ${cut} in parts`);
}

/** As a client sends it. */
function webSocketFrame(prng: Prng, opcode: number, isLast: boolean): Buffer {
  const sizeBytes = prng.pick(opcode < Opcode.close ? [0, 1, 5, 125, 126, 300] : [0, 2, 125]);
  const head = frameHead(opcode, isLast, sizeBytes);
  head[1]! |= 0x80;
  // Any bytes are a mask, and a masked payload.
  return Buffer.concat([head, Buffer.from(Array.from({ length: 4 + sizeBytes }, () => prng.below(256)))]);
}

/** An input, and what reads it and throws where that goes wrong. */
type Trial = readonly [input: Buffer, read: (input: Buffer) => void];

function jsonRequest(prng: Prng): Trial {
  const type = prng.pick(REQUESTS);
  const read = (input: Buffer) => {
    try {
      // It goes on to the parsers of protobuf.
      decodeMessage(type, messageOf(type, input.toString()));
    } catch (error) {
      if (!(error instanceof JsonMessageError || error instanceof ProtoError)) throw error;
    }
  };
  return [perhapsDamaged(prng, Buffer.from(jsonOf(prng, type, 0))), read];
}

function jsonStream(prng: Prng): Trial {
  const texts = [0, 1, 2].map(() => jsonOf(prng, prng.pick(REQUESTS), 2));
  const open = (seen: string[]) => {
    const splitter = new ValueSplitter(() => {});
    return (chunk: Buffer) => {
      splitter.push(chunk);
      for (let text = splitter.next(); text !== undefined; text = splitter.next()) seen.push(`<${text}>`);
    };
  };
  const body = Buffer.from(texts.join(prng.pick(["", "\n"])));
  return [perhapsDamaged(prng, body), (input) => readInParts(prng, input, NoObjectError, open)];
}

function webSocket(prng: Prng): Trial {
  const frames = [
    webSocketFrame(prng, Opcode.text, false),
    webSocketFrame(prng, prng.pick([Opcode.ping, Opcode.pong]), true),
    webSocketFrame(prng, Opcode.continuation, true),
    webSocketFrame(prng, prng.pick([Opcode.binary, Opcode.close]), true),
  ];
  // Heads are short: damage anywhere would seldom meet one.
  const spoilt = frames.map((frame) =>
    prng.chance(0.7) ? frame : Buffer.concat([damaged(prng, frame.subarray(0, 4)), frame.subarray(4)]),
  );
  const open = (seen: string[]) => {
    const reader = new FrameReader({
      data: (part) => seen.push(part.toString("hex")),
      control: (opcode, payload) => seen.push(`<${opcode} ${payload.toString("hex")}>`),
    });
    return (chunk: Buffer) => reader.push(chunk);
  };
  return [Buffer.concat(spoilt), (input) => readInParts(prng, input, WebSocketError, open)];
}

const ANYBODY = { revision: 7, isCurrent: () => true } as unknown as AuthBook;
const ALICE = { name: "alice", authRevision: 7 };

/** A damaged token is nobody's, or says the same as before. */
function tokensOf(kind: TokenKind): (prng: Prng) => Trial {
  const parts = kind.issue(ALICE).split(".");
  const read = (input: Buffer) => {
    const caller = kind.callerOf(input.toString("latin1"), ANYBODY) ?? ALICE;
    if (caller.name !== ALICE.name || caller.authRevision !== ALICE.authRevision) {
      throw new Error(`it is taken for ${JSON.stringify(caller)}`);
    }
  };
  return (prng) => {
    if (prng.chance(0.3)) return [damaged(prng, Buffer.from(parts.join("."))), read];
    const at = prng.below(parts.length);
    const part = damaged(prng, Buffer.from(parts[at]!, "base64url")).toString("base64url");
    return [Buffer.from(parts.with(at, part).join(".")), read];
  };
}

const SECRET = Buffer.from("secret");

/** Whoever has the key may sign anything. */
function signedClaims(kind: TokenKind): (prng: Prng) => Trial {
  return (prng) => {
    const claims = ["username", "revision", "exp", "nbf"].filter(() => prng.chance(0.8));
    const body = Buffer.from(`{${claims.map((name) => `"${name}":${prng.pick(JSON_VALUES)}`).join(",")}}`);
    const parts = [Buffer.from('{"alg":"HS256"}'), perhapsDamaged(prng, body)];
    const text = parts.map((part) => part.toString("base64url")).join(".");
    const token = `${text}.${createHmac("sha256", SECRET).update(text).digest("base64url")}`;
    return [Buffer.from(token), (input) => void kind.callerOf(input.toString(), ANYBODY)];
  };
}

/** Gives each reader so many inputs. Throws what is no refusal, with the bytes. Returns the number of inputs. */
export function fuzzTexts(prng: Prng, rounds: number): number {
  const bySecret = new JwtTokens({ method: "HS256", privateKey: SECRET, lifeSeconds: 3_600 });
  const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  const pem = Buffer.from(privateKey.export({ type: "pkcs8", format: "pem" }));
  const trials = Object.entries({
    "JSON request": jsonRequest,
    "JSON stream": jsonStream,
    WebSocket: webSocket,
    token: tokensOf(new SimpleTokens(new LocalBackend())),
    "JWT by a secret": tokensOf(bySecret),
    "JWT by a key": tokensOf(new JwtTokens({ method: "ES256", privateKey: pem, lifeSeconds: 3_600 })),
    "claims of a JWT": signedClaims(bySecret),
  });
  for (const [name, draw] of trials) {
    for (let round = 0; round < rounds; round++) {
      const [input, read] = draw(prng);
      try {
        read(input);
      } catch (error) {
        throw new Error(`${name} of ${input.toString("hex")}`, { cause: error });
      }
    }
  }
  return rounds * trials.length;
}
