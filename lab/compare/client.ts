/**
 * A client of one member (etcd or KmMR) that returns what was on the wire: the decoded response, or the gRPC code and
 * text of the error. The calls are grpc-js's, as in the door's tests: both stores are asked by a client that is not ours.
 */
import { readFileSync } from "node:fs";
import { credentials, Metadata, type ServiceError, status } from "@grpc/grpc-js";
import type { Rpc } from "../../src/gateway/messages/etcd-api.ts";
import { type Codec, type Conversation, EtcdClient } from "../../src/gateway/testing/client.ts";
import { decodeMessage, encodeMessage } from "../../src/grpc/protobuf/message-type.ts";
import type { TlsFiles } from "../clusters/cluster.ts";
import type { Message } from "./message.ts";
import { allRpcs, type CallName } from "./rpcs.ts";

/** What a call came to. */
export type Answer =
  | { readonly ok: true; readonly message: Message }
  | { readonly ok: false; readonly code: string; readonly text: string };

/** Longer than any correct answer takes, shorter than anybody's patience. */
const CALL_TIMEOUT_MS = 15_000;

/** What grpc-js would do for each call, and nobody here needs. */
const LEAN = { "grpc.enable_channelz": 0, "grpc.enable_retries": 0 };

const rpcsByPath = new Map(Object.values<Rpc>(allRpcs).map((rpc) => [rpc.path, rpc]));

/** Reads with all that the type does not know: the other store has to send the same. */
function codecOf(path: string): Codec {
  const { request, response } = rpcsByPath.get(path)!;
  return {
    write: (message) => encodeMessage(request, message),
    read: (bytes) => decodeMessage(response, bytes, true),
  };
}

/** Calls to one member, over one connection. */
export class MemberClient {
  readonly #client: EtcdClient;
  #keepAlives: Conversation | undefined;
  #keepAlivesToken: string | undefined;

  constructor(endpoint: string, tls: TlsFiles | undefined) {
    const secure = tls && {
      channel: credentials.createSsl(readFileSync(tls.cacert), readFileSync(tls.key), readFileSync(tls.cert)),
    };
    this.#client = new EtcdClient(Number(new URL(endpoint).port), {
      codecOf,
      ...secure,
      settings: LEAN,
    });
  }

  /** A call with one request, and the token of a user. Rejects only when a message cannot be written or read. */
  async call(name: CallName, request: Message, token?: string): Promise<Answer> {
    try {
      return { ok: true, message: await this.#answer(name, request, token) };
    } catch (error) {
      return errorAnswer(error);
    }
  }

  #answer(name: CallName, request: Message, token: string | undefined): Promise<Message> {
    if (name === "leaseKeepAlive") return this.#keepAlive(request, token);
    const metadata = metadataOf(token);
    if (name === "rangeStream") return this.#rangeStream(request, metadata);
    if (name === "observe") return this.#observe(request, token);
    if (name === "snapshot" || name === "healthWatch") return this.#firstOf(name, request, token);
    // grpc-js takes a stack for every call, in case it fails.
    const { stackTraceLimit } = Error;
    Error.stackTraceLimit = 0;
    const answer = this.#client.unary(allRpcs[name].path, request, { timeoutMs: CALL_TIMEOUT_MS, metadata });
    Error.stackTraceLimit = stackTraceLimit;
    return answer;
  }

  /** The messages of a stream put together, as clients do. How the keys are spread over them is each store's own. */
  async #rangeStream(request: Message, metadata: Metadata): Promise<Message> {
    const stream = this.#client.serverStream(allRpcs.rangeStream.path, request, metadata).stream;
    const whole: Message = {};
    const kvs: Message[] = [];
    for await (const { range_response: part } of stream as AsyncIterable<{ range_response: Message }>) {
      Object.assign(whole, part);
      kvs.push(...((part.kvs ?? []) as Message[]));
    }
    return kvs.length === 0 ? whole : { ...whole, kvs };
  }

  /** Its first message. Where nobody leads it would wait: Leader is asked first, and its error is the answer then. */
  async #observe(request: Message, token: string | undefined): Promise<Message> {
    await this.#answer("leader", request, token);
    return this.#firstOf("observe", request, token);
  }

  #firstOf(name: CallName, request: Message, token: string | undefined): Promise<Message> {
    const conversation = this.#client.serverStream(allRpcs[name].path, request, metadataOf(token));
    return conversation.next(CALL_TIMEOUT_MS).finally(() => conversation.cancel());
  }

  /** Keep-alives share one stream, as clients do; the answers come in the order of the requests. */
  async #keepAlive(request: Message, token: string | undefined): Promise<Message> {
    if (token !== this.#keepAlivesToken) {
      this.#keepAlives?.cancel();
      this.#keepAlives = undefined;
    }
    this.#keepAlivesToken = token;
    this.#keepAlives ??= this.#client.duplex(allRpcs.leaseKeepAlive.path, metadataOf(token));
    const stream = this.#keepAlives;
    stream.send(request);
    try {
      return await stream.next(CALL_TIMEOUT_MS);
    } catch (error) {
      stream.cancel();
      if (this.#keepAlives === stream) this.#keepAlives = undefined;
      throw error;
    }
  }

  /** Opens a watch stream of the user with this token. */
  openWatch(listener: WatchListener, token?: string): WatchCall {
    const stream = this.#client.stream(allRpcs.watch.path, metadataOf(token));
    let closed = false;
    stream.on("data", (message: Message) => {
      if (!closed) listener.response(message);
    });
    stream.on("error", (error) => {
      if (!closed) listener.end(errorAnswer(error));
    });
    stream.on("end", () => {
      if (!closed) listener.end(undefined);
    });
    return {
      send: (request) => stream.write(request),
      close() {
        closed = true;
        stream.cancel();
      },
    };
  }

  close(): void {
    this.#keepAlives?.cancel();
    this.#client.close();
  }
}

function metadataOf(token: string | undefined): Metadata {
  const metadata = new Metadata();
  if (token !== undefined) metadata.set("token", token);
  return metadata;
}

/** @throws the error itself when it is none of a call */
function errorAnswer(error: unknown): Answer {
  const { code, details } = error as Partial<ServiceError>;
  if (code === undefined || details === undefined) throw error;
  return { ok: false, code: status[code] ?? String(code), text: details };
}

export interface WatchListener {
  response(message: Message): void;
  /** The stream ended; undefined when it ended without an error. */
  end(answer: Answer | undefined): void;
}

/** One watch stream. */
export interface WatchCall {
  send(request: Message): void;
  close(): void;
}
