/**
 * etcd's JSON gateway: each of its calls as a POST to a path below /v3/, for clients without gRPC. A call is translated
 * and made from within, so that rights, limits and answers are the same.
 */
import type { ClientVersions } from "../../grpc/server/client-versions.ts";
import type { Dispatcher } from "../../grpc/server/dispatcher.ts";
import type { InnerCalls } from "../../grpc/server/inner-call.ts";
import { GrpcCode, type GrpcStatus } from "../../grpc/status.ts";
import type { Rpc } from "../messages/etcd-api.ts";
import type { Exchange } from "./exchange.ts";
import { ManyAnswers } from "./many-answers.ts";
import { OneAnswer } from "./one-answer.ts";
import { refuse, refuseStream } from "./refusals.ts";
import { ROUTES } from "./routes.ts";
import { Terms } from "./terms.ts";

const NOT_FOUND: GrpcStatus = { code: GrpcCode.notFound, message: "Not Found" };
const NOT_ALLOWED: GrpcStatus = { code: GrpcCode.unimplemented, message: "Method Not Allowed" };
/** A browser lets any page send a POST to anywhere, with the certificate that it holds. */
const NO_PAGES: GrpcStatus = {
  code: GrpcCode.permissionDenied,
  message: "kmmr: pages in a browser are not served: send the request without an Origin header",
};

/** The prefix of etcd 3.3, which etcd still takes for /v3/ (embed/serve.go). */
const OLD_PREFIX = /^\/v3beta\//;

/** Whether a path is the gateway's, known or not. */
export function isJsonPath(path: string): boolean {
  return path.startsWith("/v3/") || OLD_PREFIX.test(path);
}

function rpcOf(path: string): Rpc | undefined {
  return ROUTES.get(path.split("?", 1)[0]!.replace(OLD_PREFIX, "/v3/"));
}

export class JsonGateway {
  readonly #calls: InnerCalls;
  readonly #messageSizeBytesMax: number;
  readonly #versions: ClientVersions;
  readonly #terms: Terms;

  /**
   * @param messageSizeBytesMax of a request in protobuf
   * @param grpc has what these calls share with those by gRPC
   */
  constructor(calls: InnerCalls, messageSizeBytesMax: number, grpc: Dispatcher) {
    this.#calls = calls;
    this.#messageSizeBytesMax = messageSizeBytesMax;
    this.#versions = grpc.versions;
    this.#terms = new Terms(calls, grpc);
  }

  /** Whether a path stands for a call with any number of answers. */
  isStream(path: string): boolean {
    const rpc = rpcOf(path);
    return rpc !== undefined && this.#calls.isStream(rpc.path);
  }

  handle(exchange: Exchange): void {
    const rpc = rpcOf(exchange.path);
    if (rpc === undefined) refuse(exchange, NOT_FOUND);
    else if (exchange.isOfPage) refuse(exchange, NO_PAGES);
    else if (exchange.method !== "POST") refuse(exchange, NOT_ALLOWED);
    else this.#call(exchange, rpc);
  }

  #call(exchange: Exchange, rpc: Rpc): void {
    const isStream = this.#calls.isStream(rpc.path);
    this.#versions.count(isStream ? "stream" : "unary");
    const refusal = this.#terms.refusalOf(exchange);
    if (refusal !== undefined) (isStream ? refuseStream : refuse)(exchange, refusal);
    else {
      const Answer = isStream ? ManyAnswers : OneAnswer;
      exchange.events = new Answer(exchange, rpc, this.#calls, this.#terms, this.#messageSizeBytesMax);
    }
  }
}
