/** Compressed requests. They go over bare HTTP/2: a gRPC client sends no wrong ones, and hides how an answer came. */
import { connect, type IncomingHttpHeaders } from "node:http2";
import { buffer } from "node:stream/consumers";
import { gunzipSync, gzipSync } from "node:zlib";
import { status } from "@grpc/grpc-js";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { decodeMessage, encodeMessage } from "../../src/grpc/protobuf/message-type.ts";
import { PREFIX_SIZE_BYTES } from "../../src/grpc/protobuf/proto-writer.ts";
import type { Steps, Store } from "./scripted-pair.ts";

const TIMEOUT_MS = 10_000;
const VALUE = "v".repeat(5_000);
/** Above the 2 MiB that both take. */
const TOO_LONG_BYTES = 3 * 2 ** 20;

interface Sent {
  readonly message: Uint8Array;
  readonly encoding?: string;
  readonly isFlagged?: boolean;
}

async function exchange({ url }: Store, path: string, { message, encoding, isFlagged = true }: Sent) {
  const prefix = Buffer.alloc(PREFIX_SIZE_BYTES);
  prefix[0] = Number(isFlagged);
  prefix.writeUInt32BE(message.length, 1);
  const session = connect(url);
  try {
    const grpc = { ":method": "POST", ":path": path, "content-type": "application/grpc", te: "trailers" };
    const encodings = { "grpc-accept-encoding": "gzip", ...(encoding && { "grpc-encoding": encoding }) };
    const stream = session.request({ ...grpc, ...encodings }, { signal: AbortSignal.timeout(TIMEOUT_MS) });
    const headers: IncomingHttpHeaders = {};
    for (const event of ["response", "trailers"]) stream.on(event, (more) => Object.assign(headers, more));
    stream.end(Buffer.concat([prefix, message]));
    return { body: await buffer(stream), headers };
  } finally {
    session.destroy();
  }
}

function put(sent: Sent): (store: Store) => Promise<unknown> {
  return async (store) => {
    const { headers } = await exchange(store, rpcs.put.path, sent);
    const text = decodeURIComponent(String(headers["grpc-message"] ?? ""));
    return { code: status[Number(headers["grpc-status"])], text };
  };
}

/** How the answer to a range comes, and whether the value is in it. */
function range(encoding: string): (store: Store) => Promise<unknown> {
  const plain = encodeMessage(rpcs.range.request, { key: "zipped" });
  const isFlagged = encoding === "gzip";
  return async (store) => {
    const message = isFlagged ? gzipSync(plain) : plain;
    const { headers, body } = await exchange(store, rpcs.range.path, { message, encoding, isFlagged });
    const isCompressed = body[0] === 1;
    const bytes = body.subarray(PREFIX_SIZE_BYTES);
    const { kvs } = decodeMessage(rpcs.range.response, isCompressed ? gunzipSync(bytes) : bytes);
    return { encoding: headers["grpc-encoding"], isCompressed, hasValue: kvs?.[0]?.value === VALUE };
  };
}

export async function compression(steps: Steps): Promise<void> {
  const plain = encodeMessage(rpcs.put.request, { key: "zipped", value: VALUE });
  const zipped = gzipSync(plain);
  const gzip = (message: Uint8Array) => put({ message, encoding: "gzip" });
  const internal = { code: "INTERNAL" };
  await steps.same("a compressed put", gzip(zipped), { code: "OK" });
  const asItIs = { encoding: undefined, isCompressed: false, hasValue: true };
  await steps.differs("the answer to a compressed range", "Errors", range("gzip"), {
    etcd: { encoding: "gzip", isCompressed: true, hasValue: true },
    kmmr: asItIs,
  });
  await steps.same("the answer to a plain range that accepts gzip", range("identity"), asItIs);
  const unflagged = put({ message: plain, encoding: "gzip", isFlagged: false });
  await steps.same("a plain message in a call with gzip", unflagged, { code: "OK" });
  await steps.same("an unknown encoding", put({ message: zipped, encoding: "snappy" }), {
    code: "UNIMPLEMENTED",
  });
  await steps.same("flagged without an encoding", put({ message: zipped }), internal);
  await steps.same("flagged with identity", put({ message: zipped, encoding: "identity" }), internal);
  // "Bytes that are no message get etcd's code with other words for the cause": here Go's, and zlib's.
  const corrupt = (name: string, message: Uint8Array, etcd: string, kmmr: string) =>
    steps.differs(name, "Errors", gzip(message), {
      etcd: { ...internal, text: `grpc: failed to ${etcd}` },
      kmmr: { ...internal, text: `grpc: failed to decompress the message: ${kmmr}` },
    });
  await corrupt(
    "no gzip at all",
    plain,
    "decompress the message: gzip: invalid header",
    "incorrect header check",
  );
  const cut = zipped.subarray(0, -10);
  await corrupt(
    "gzip that is cut short",
    cut,
    "read decompressed data: unexpected EOF",
    "unexpected end of file",
  );
  const wrongSum = zipped.map((byte, at) => (at === zipped.length - 8 ? byte ^ 1 : byte));
  await corrupt(
    "a wrong checksum",
    wrongSum,
    "read decompressed data: gzip: invalid checksum",
    "incorrect data check",
  );
  const bomb = gzipSync(Buffer.alloc(TOO_LONG_BYTES));
  await steps.same("gzip that inflates beyond the limit", gzip(bomb), { code: "RESOURCE_EXHAUSTED" });
  await steps.call(
    "only two puts were done",
    "range",
    { key: "zipped" },
    { message: { kvs: [{ version: 2 }] } },
  );
}
