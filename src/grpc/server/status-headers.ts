/** How a call's status is said in HTTP/2, and the answers to streams that no call is made of. */
import { encodeHeaders } from "../http2/hpack.ts";
import type { Http2Stream } from "../http2/stream.ts";
import { encodeGrpcMessage, GrpcCode, type GrpcStatus } from "../status.ts";
import { ACCEPTED_ENCODINGS } from "./message-assembler.ts";

/** Of every answer. */
export const HEADERS: readonly (readonly [string, string])[] = [
  [":status", "200"],
  ["content-type", "application/grpc"],
];
/** Longer error texts are cut, so that trailers stay what they are. */
const MESSAGE_LENGTH_MAX = 4096;

/** For the trailers, or behind the headers where nothing else is sent. */
export function statusFields(status: GrpcStatus): (readonly [string, string])[] {
  return [
    ["grpc-status", String(status.code)],
    ["grpc-message", encodeGrpcMessage(status.message.slice(0, MESSAGE_LENGTH_MAX))],
  ];
}

/** Answers a stream that no call is made of; with an HTTP status of its own where grpc-go has one. */
export function refuse(stream: Http2Stream, status: GrpcStatus, httpStatus = 200): void {
  const [, contentType] = HEADERS;
  const fields = [[":status", String(httpStatus)] as const, contentType!, ...statusFields(status)];
  stream.end(encodeHeaders(fields));
}

/** Answers a stream whose messages are compressed in a way that is not known. */
export function refuseEncoding(stream: Http2Stream, encoding: string): void {
  const message = `grpc: Decompressor is not installed for grpc-encoding ${JSON.stringify(encoding)}`;
  const fields = statusFields({ code: GrpcCode.unimplemented, message });
  stream.end(encodeHeaders([...HEADERS, ["grpc-accept-encoding", ACCEPTED_ENCODINGS], ...fields]));
}
