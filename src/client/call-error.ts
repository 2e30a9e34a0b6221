/** How a call fails, in words for people. */
import { errorCode } from "../node/folder.ts";

/** A call that was answered with a gRPC error, or not at all. */
export class CallError extends Error {
  override name = "CallError";
  /** Whether the two ends did not agree on TLS, or on each other's certificates. */
  readonly tls: boolean;
  /** Whether the other end may have done what it was asked all the same. */
  readonly mayBeDone: boolean;
  /** gRPC's code; undefined where there was no answer. */
  readonly code: number | undefined;
  constructor(
    message: string,
    about: { readonly tls?: boolean; readonly mayBeDone?: boolean; readonly code?: number } = {},
  ) {
    super(message);
    this.code = about.code;
    this.tls = about.tls ?? false;
    this.mayBeDone = about.mayBeDone ?? false;
  }
}

/** OpenSSL's reasons not to believe a certificate, and Node's, as they begin. */
const CERTIFICATE_CODE =
  /^(ERR_SSL_|ERR_TLS_|CERT_|UNABLE_TO_|SELF_SIGNED_|DEPTH_ZERO_|HOSTNAME_|INVALID_CA)/;

/** What went wrong between here and there, for people. */
export function connectError(error: unknown, about: { readonly mayBeDone?: boolean } = {}): CallError {
  const code = errorCode(error) ?? "";
  if (error instanceof CallError) return error;
  const tls = { ...about, tls: true };
  if (code === "ECONNREFUSED") return new CallError("connection refused", about);
  // With TLS 1.3 a server looks at the client's certificate only after it has accepted the connection.
  if (code === "ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED")
    return new CallError("wants a client certificate", tls);
  if (code === "ECONNRESET" || code === "ERR_HTTP2_STREAM_ERROR")
    return new CallError("connection broken", about);
  if (code === "ERR_SSL_WRONG_VERSION_NUMBER" || code === "ERR_SSL_PACKET_LENGTH_TOO_LONG")
    return new CallError("no TLS there: write http://", tls);
  if (code === "ERR_HTTP2_ERROR" || code === "EPROTO")
    return new CallError("no gRPC there, or it wants https://", tls);
  const text = error instanceof Error ? error.message : String(error);
  return new CallError(text.split("\n")[0]!, { ...about, tls: CERTIFICATE_CODE.test(code) });
}
