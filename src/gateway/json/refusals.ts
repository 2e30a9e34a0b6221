/** What the JSON gateway says when there is no answer. */
import { JsonMessageError } from "../../grpc/protobuf/json-reader.ts";
import { GrpcCode, type GrpcStatus } from "../../grpc/status.ts";
import type { Exchange } from "./exchange.ts";
import { NoObjectError } from "./value-splitter.ts";

export const CUT_SHORT: GrpcStatus = { code: GrpcCode.invalidArgument, message: "unexpected EOF" };

/** The status of HTTP for each of gRPC's codes from 0 on, as the gateway's library has it. */
const HTTP_STATUS = [
  200, 499, 500, 400, 504, 404, 409, 403, 429, 400, 409, 400, 501, 500, 503, 500, 401,
] as const;

export function httpStatusOf(code: GrpcCode): number {
  return HTTP_STATUS[code];
}

/** Ends an exchange that has no answer yet with an error. */
export function refuse(exchange: Exchange, { code, message }: GrpcStatus): void {
  const text = JSON.stringify({ code, message });
  exchange.begin(httpStatusOf(code), Buffer.byteLength(text));
  if (exchange.method !== "HEAD") exchange.write(text);
  exchange.finish();
}

/** The last line of a stream that ends with an error. */
export function errorLine({ code, message }: GrpcStatus): string {
  return `${JSON.stringify({ error: { code, message } })}\n`;
}

/** As `refuse`, for a call with any number of answers. */
export function refuseStream(exchange: Exchange, status: GrpcStatus): void {
  exchange.begin(httpStatusOf(status.code));
  exchange.write(errorLine(status));
  exchange.finish();
}

/** What to say about a body that is no request; what else was thrown is thrown on. */
export function statusOf(error: unknown): GrpcStatus {
  if (!(error instanceof JsonMessageError || error instanceof NoObjectError)) throw error;
  return { code: GrpcCode.invalidArgument, message: error.message };
}

export function tooLarge(sizeBytes: number, sizeBytesMax: number): GrpcStatus {
  const message = `grpc: received message larger than max (${sizeBytes} vs. ${sizeBytesMax})`;
  return { code: GrpcCode.resourceExhausted, message };
}
