/** Damaged requests for the door: bytes for each parser, and whole conversations of HTTP/2 frames. */
import net from "node:net";
import { gzipSync } from "node:zlib";
import type { Prng } from "../../src/base/prng.ts";
import { authRpcs } from "../../src/gateway/messages/auth-api.ts";
import { electionRpcs, lockRpcs } from "../../src/gateway/messages/concurrency-api.ts";
import { type Rpc, rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { healthRpcs } from "../../src/gateway/messages/health-api.ts";
import { kmmrRpcs } from "../../src/gateway/messages/kmmr-api.ts";
import {
  EmptyRequestOpError,
  readCompactionRequest,
  readDeleteRangeRequest,
  readMessage,
  readPutRequest,
  readRangeRequest,
  readTxnRequest,
  TxnTooLargeError,
} from "../../src/gateway/messages/kv-requests.ts";
import { readWatchRequest } from "../../src/gateway/messages/watch-messages.ts";
import { readHealthRequest } from "../../src/gateway/services/health-service.ts";
import { encodeMessage, type Message } from "../../src/gateway/testing/client.ts";
import { FrameType, PREFACE, Setting } from "../../src/grpc/http2/constants.ts";
import { encodeHeaders, HeaderBlockError, HeaderDecoder } from "../../src/grpc/http2/hpack.ts";
import { ConnectionError } from "../../src/grpc/http2/protocol-error.ts";
import { decodeSettings } from "../../src/grpc/http2/settings.ts";
import {
  decodeMessage as decodeByTable,
  encodeMessage as encodeByTable,
  type MessageType,
} from "../../src/grpc/protobuf/message-type.ts";
import { ProtoError } from "../../src/grpc/protobuf/proto-reader.ts";
import { frameBytes, requestFrame, settingsFrame, u32 } from "../../src/grpc/testing/raw-client.ts";
import { damaged } from "./damage.ts";

const put = { key: "a", value: "some value", lease: 7, prev_kv: true };
const range = { key: "a", range_end: "b", limit: 3, revision: 2, sort_order: 1, sort_target: 2 };
const txn = {
  compare: [{ result: 1, target: 3, key: "a", value: "x" }],
  success: [{ request_put: put }, { request_txn: { failure: [{ request_range: range }] } }],
  failure: [{ request_delete_range: { key: "a", range_end: "\0", prev_kv: true } }],
};
const watch = {
  create_request: { key: "a", range_end: "b", start_revision: 1, filters: [0], fragment: true },
};

/** The usual calls, with a sample of what they are asked. */
const CALLS: readonly (readonly [path: string, type: string, message: Message])[] = [
  ["/etcdserverpb.KV/Put", "etcdserverpb.PutRequest", put],
  ["/etcdserverpb.KV/Range", "etcdserverpb.RangeRequest", range],
  ["/etcdserverpb.KV/DeleteRange", "etcdserverpb.DeleteRangeRequest", { key: "a", range_end: "b" }],
  ["/etcdserverpb.KV/Txn", "etcdserverpb.TxnRequest", txn],
  ["/etcdserverpb.KV/Compact", "etcdserverpb.CompactionRequest", { revision: 2, physical: true }],
  ["/etcdserverpb.Watch/Watch", "etcdserverpb.WatchRequest", watch],
  ["/etcdserverpb.Watch/Watch", "etcdserverpb.WatchRequest", { cancel_request: { watch_id: 0 } }],
  ["/etcdserverpb.Watch/Watch", "etcdserverpb.WatchRequest", { progress_request: {} }],
  ["/etcdserverpb.Lease/LeaseGrant", "etcdserverpb.LeaseGrantRequest", { TTL: 60, ID: 7 }],
  ["/etcdserverpb.Lease/LeaseKeepAlive", "etcdserverpb.LeaseKeepAliveRequest", { ID: 7 }],
  ["/etcdserverpb.Maintenance/Status", "etcdserverpb.StatusRequest", {}],
  ["/grpc.health.v1.Health/Watch", "grpc.health.v1.HealthCheckRequest", { service: "" }],
];

const RPCS = [rpcs, authRpcs, lockRpcs, electionRpcs, healthRpcs, kmmrRpcs].flatMap(Object.values<Rpc>);
const SCALARS = {
  int32: 1,
  uint32: 1,
  int64: 2,
  id: 7n,
  unsignedId: 7n,
  bool: true,
  bytes: "a",
  string: "a",
};

/** With all fields, and so many levels of messages within. */
function sampleOf({ fields }: MessageType, levels = 2): Message {
  const entries = fields.map(({ name, kind, repeated }) => {
    const value = typeof kind === "string" ? SCALARS[kind] : levels > 0 ? sampleOf(kind(), levels - 1) : {};
    return [name, repeated ? [value] : value];
  });
  return Object.fromEntries(entries);
}

const USUAL = CALLS.map(([path, type, message]) => ({ path, bytes: encodeMessage(type, message) }));
const ALL = RPCS.map(({ path, request }) => ({
  path,
  bytes: encodeByTable(request, sampleOf(request)),
}));

function headersOf(path: string, isCompressed = false): Buffer {
  return encodeHeaders([
    [":method", "POST"],
    [":scheme", "http"],
    [":path", path],
    ["content-type", "application/grpc"],
    ["te", "trailers"],
    ["grpc-timeout", "5S"],
    ["grpc-encoding", isCompressed ? "gzip" : "identity"],
  ]);
}

const SETTINGS = settingsFrame([Setting.initialWindowSize, 70_000], [Setting.maxFrameSize, 20_000]);

/** Every parser that bytes of clients reach. They may refuse what they get, with an error of these, and nothing else. */
const PARSERS: ReadonlyMap<string, (bytes: Buffer) => unknown> = new Map<string, (bytes: Buffer) => unknown>([
  ["RangeRequest", (bytes) => readMessage(bytes, readRangeRequest)],
  ["PutRequest", (bytes) => readMessage(bytes, readPutRequest)],
  ["DeleteRangeRequest", (bytes) => readMessage(bytes, readDeleteRangeRequest)],
  ["TxnRequest", (bytes) => readMessage(bytes, (reader, end) => readTxnRequest(reader, end))],
  ["CompactionRequest", readCompactionRequest],
  ["WatchRequest", readWatchRequest],
  ["HealthCheckRequest", readHealthRequest],
  ...RPCS.map(({ path, request }) => [path, (bytes: Buffer) => decodeByTable(request, bytes)] as const),
  ["header block", (bytes) => new HeaderDecoder().decode(bytes)],
  ["settings", decodeSettings],
]);
const REFUSALS = [ProtoError, TxnTooLargeError, EmptyRequestOpError, HeaderBlockError, ConnectionError];

/** Gives each parser so many damaged messages. Throws what is no refusal, with the bytes. Returns the number of inputs. */
export function fuzzParsers(prng: Prng, rounds: number): number {
  const samples = [...USUAL.flatMap(({ path, bytes }) => [bytes, headersOf(path)]), SETTINGS.subarray(9)];
  for (const [name, parse] of PARSERS) {
    const own = ALL.find(({ path }) => path === name)?.bytes;
    for (let round = 0; round < rounds; round++) {
      const bytes = damaged(prng, own !== undefined && prng.chance(0.5) ? own : prng.pick(samples));
      try {
        parse(bytes);
      } catch (error) {
        if (REFUSALS.some((refusal) => error instanceof refusal)) continue;
        throw new Error(`${name} of ${bytes.toString("hex")}`, { cause: error });
      }
    }
  }
  return rounds * PARSERS.size;
}

/** A conversation that a client could have, as frames. */
function conversation(prng: Prng): Buffer[] {
  const frames: Buffer[] = [SETTINGS];
  for (let i = 0; i < prng.between(1, 20); i++) {
    const id = 2 * i + 1;
    const { path, bytes } = prng.pick(prng.chance(0.5) ? USUAL : ALL);
    const isCompressed = prng.chance(0.1);
    const sound = isCompressed ? gzipSync(bytes) : bytes;
    const message = prng.chance(0.5) ? sound : damaged(prng, sound);
    const body = Buffer.concat([Buffer.of(Number(isCompressed)), u32(message.length), message]);
    const cut = prng.below(body.length);
    frames.push(requestFrame(id, false, headersOf(path, isCompressed)));
    if (prng.chance(0.3)) frames.push(frameBytes(FrameType.data, 0, id, body.subarray(0, cut)));
    else frames.push(frameBytes(FrameType.data, prng.below(2), id, body));
    if (prng.chance(0.2)) frames.push(frameBytes(FrameType.windowUpdate, 0, prng.pick([0, id]), u32(1000)));
    if (prng.chance(0.2)) frames.push(frameBytes(FrameType.rstStream, 0, id, u32(8)));
    if (prng.chance(0.1)) frames.push(frameBytes(FrameType.ping, 0, 0, Buffer.alloc(8)), SETTINGS);
  }
  return frames;
}

/** One connection that speaks a damaged conversation, and reads the answers or not. Resolves when it is closed. */
export async function fuzzConnection(prng: Prng, port: number): Promise<void> {
  const frames = conversation(prng);
  for (let changes = prng.below(4); changes > 0; changes--) {
    const at = prng.below(frames.length);
    const kind = prng.below(4);
    if (kind === 0) frames[at] = damaged(prng, frames[at]!);
    else if (kind === 1) frames.splice(at, 1);
    else if (kind === 2) frames.splice(prng.below(frames.length), 0, frames[at]!);
    else frames.push(...frames.splice(at, 1));
  }
  const socket = net.connect(port, "127.0.0.1");
  const closed = new Promise<void>((resolve) => socket.on("close", () => resolve()));
  socket.on("error", () => {});
  if (prng.chance(0.8)) socket.resume();
  const bytes = Buffer.concat([PREFACE, ...frames]);
  for (let at = 0; at < bytes.length && !socket.destroyed;) {
    const next = at + prng.between(1, prng.pick([20, 4000]));
    socket.write(bytes.subarray(at, next));
    if (prng.chance(0.1)) await new Promise((resolve) => setImmediate(resolve));
    at = next;
  }
  await new Promise((resolve) => setTimeout(resolve, prng.below(20)));
  if (prng.chance(0.5)) socket.end();
  else socket.destroy();
  setTimeout(() => socket.destroy(), 50);
  await closed;
}
