/**
 * The little of an etcd client that the command needs, and whatever in lab/ asks a member something: unary calls over
 * HTTP/2, and GET of /health.
 */
import type { ClientHttp2Session } from "node:http2";
import { unescape as percentDecoded } from "node:querystring";
import type { checkServerIdentity } from "node:tls";
import { type Rpc, rpcs } from "../gateway/messages/etcd-api.ts";
import { formatRequestName, REQUEST_NAME_HEADER } from "../gateway/request-name.ts";
import { encodeFrame, type MessageOf, type MessageType } from "../grpc/protobuf/message-type.ts";
import { PREFIX_SIZE_BYTES } from "../grpc/protobuf/proto-writer.ts";
import { GrpcCode, TOOK_TRAILER } from "../grpc/status.ts";
import type { RequestName } from "../replica/broadcast-request.ts";
import { CallError, connectError } from "./call-error.ts";
import { decodeAnswer } from "./decode-answer.ts";
import { type Dial, dialerOf, type Get, getterOf } from "./dial.ts";
import { HeldBytes } from "./held-bytes.ts";

export { CallError };

/** Keys and certificates for https endpoints, as PEM. */
export interface TlsMaterial {
  readonly ca?: string | Buffer;
  readonly cert?: string | Buffer;
  readonly key?: string | Buffer;
  /** In the place of Node's own check of a server's name. It gets what `readServerSafely` gives. */
  readonly checkServerIdentity?: typeof checkServerIdentity;
}

/**
 * Codes with which a server refuses: what it was asked is not done, and will not be. After any other code, Unavailable
 * above all, it may be done: etcd and KmMR answer so when they do not know themselves.
 */
const REFUSALS: ReadonlySet<number> = new Set([
  GrpcCode.invalidArgument,
  GrpcCode.notFound,
  GrpcCode.alreadyExists,
  GrpcCode.permissionDenied,
  GrpcCode.resourceExhausted,
  GrpcCode.failedPrecondition,
  GrpcCode.outOfRange,
  GrpcCode.unimplemented,
  GrpcCode.unauthenticated,
]);

/** What is known of a request that left and was not answered. */
const SENT = { mayBeDone: true };
const RESPONSE_LIMIT_BYTES = 16 * 2 ** 20;
/** Beside its timeout a request has the time that a slow link takes to send it. */
const SLOW_LINK_BYTES_PER_MS = 100;
/** Half of all. When none is left Node refuses every further call, and keeps the connection. */
const STREAM_ID_MAX = 2 ** 30;

/** How a member is, by its own word. */
export interface MemberStatus {
  readonly memberId: bigint;
  readonly leaderId: bigint;
  readonly version: string;
  readonly revision: number;
  /** Of view and regency (replica/term.ts). */
  readonly term: number;
  readonly lastDecided: number;
  readonly lastExecuted: number;
  readonly dbSizeBytes: number;
  readonly isLearner: boolean;
  readonly errors: readonly string[];
}

/** A member as the cluster's own list names it. */
export interface ListedMember {
  readonly id: bigint;
  readonly name: string;
  readonly clientUrls: readonly string[];
  readonly isLearner: boolean;
}

type Trailers = Readonly<Record<string, unknown>>;

interface Exchanged {
  /** Without its prefix. */
  readonly message: Buffer;
  readonly trailers: Trailers;
}

/** One connection to one endpoint, opened by the first call, and again by the next one after it has ended. */
export class EtcdClient {
  readonly endpoint: string;
  readonly #get: Get;
  readonly #dial: Dial;
  readonly timeoutMs: number;
  #session: ClientHttp2Session | undefined;
  /** That one, one on its way, and earlier ones on which an answer is still owed. */
  readonly #sessions = new Set<ClientHttp2Session>();
  /** Calls that come before there is a connection wait for the same one. */
  #opening: Promise<ClientHttp2Session> | undefined;

  constructor(endpoint: string, tls: TlsMaterial, timeoutMs: number) {
    this.endpoint = endpoint;
    this.#get = getterOf(endpoint, tls);
    this.#dial = dialerOf(endpoint, tls);
    this.timeoutMs = timeoutMs;
  }

  close(): void {
    for (const session of this.#sessions) session.destroy();
  }

  #connected(): Promise<ClientHttp2Session> {
    const session = this.#session;
    // Not before the calls have begun that were just given it. They go on to their end.
    if ((session?.state.nextStreamID ?? 0) > STREAM_ID_MAX) setImmediate(() => session?.close());
    else if (session !== undefined && !session.closed && !session.destroyed) return Promise.resolve(session);
    this.#opening ??= this.#open().finally(() => {
      this.#opening = undefined;
    });
    return this.#opening;
  }

  #open(): Promise<ClientHttp2Session> {
    return new Promise((resolve, reject) => {
      const session = this.#dial();
      this.#sessions.add(session);
      const timer = setTimeout(() => {
        // The session tells of its end only when its socket is gone.
        reject(new CallError("no answer in time"));
        session.destroy();
      }, this.timeoutMs);
      // The server's first frame: before it nobody can tell whether a request would reach one.
      session.once("remoteSettings", () => {
        clearTimeout(timer);
        this.#session = session;
        resolve(session);
      });
      session.on("error", (error) => {
        clearTimeout(timer);
        reject(connectError(error));
      });
      session.once("close", () => {
        this.#sessions.delete(session);
        clearTimeout(timer);
        reject(
          this.endpoint.startsWith("https:")
            ? new CallError("connection broken")
            : new CallError("no gRPC there, or it wants https://", { tls: true }),
        );
      });
    });
  }

  /** Connects; the calls do so themselves. Throws CallError. */
  async connect(): Promise<void> {
    await this.#connected();
  }

  async status(): Promise<MemberStatus> {
    const answer = await this.call(rpcs.status, {});
    return {
      memberId: answer.header?.member_id ?? 0n,
      leaderId: answer.leader ?? 0n,
      version: answer.version ?? "",
      revision: answer.header?.revision ?? 0,
      term: answer.raftTerm ?? 0,
      lastDecided: answer.raftIndex ?? 0,
      lastExecuted: answer.raftAppliedIndex ?? 0,
      dbSizeBytes: answer.dbSize ?? 0,
      isLearner: answer.isLearner ?? false,
      errors: answer.errors ?? [],
    };
  }

  async members(): Promise<ListedMember[]> {
    const { members = [] } = await this.call(rpcs.memberList, {});
    return members.map(({ ID: id = 0n, name = "", clientURLs = [], isLearner = false }) => ({
      id,
      name,
      clientUrls: clientURLs,
      isLearner,
    }));
  }

  /** One request, one answer. Throws CallError. */
  async call<Request, Response>(
    rpc: Rpc<MessageType<Request>, MessageType<Response>>,
    request: MessageOf<Request>,
  ): Promise<MessageOf<Response>> {
    const { message } = await this.#exchange(rpc.path, encodeFrame(rpc.request, request), {});
    return decodeAnswer(rpc.response, message);
  }

  /**
   * The same with a name, for a request that goes to all masters; `request` has its prefix. The answer is not decoded, and
   * not whole if it came when it was not wanted any more. Throws CallError.
   */
  async callNamed(
    path: string,
    request: Buffer,
    name: RequestName,
    isWanted: () => boolean,
  ): Promise<{ readonly message: Buffer; readonly tookMs: number }> {
    const metadata = { [REQUEST_NAME_HEADER]: formatRequestName(name) };
    const { message, trailers } = await this.#exchange(path, request, metadata, isWanted);
    return { message, tookMs: Number(trailers[TOOK_TRAILER] ?? 0) };
  }

  /** One request, any number of answers, which are taken as they come. Throws CallError, and what `take` does. */
  async stream<Request, Response>(
    rpc: Rpc<MessageType<Request>, MessageType<Response>>,
    request: MessageOf<Request>,
    take: (answer: MessageOf<Response>) => void,
  ): Promise<void> {
    const messages = new Messages(rpc.response);
    const takeAll = (chunk: Buffer) => {
      for (const answer of messages.add(chunk)) take(answer);
    };
    await this.#receive(rpc.path, encodeFrame(rpc.request, request), takeAll, "silence");
  }

  /**
   * One request that stays open, such as a watch: answers as they come, no faster than they are taken, until the other end or
   * `signal` ends them. Throws CallError.
   */
  async *follow<Request, Response>(
    rpc: Rpc<MessageType<Request>, MessageType<Response>>,
    request: MessageOf<Request>,
    signal: AbortSignal,
  ): AsyncGenerator<MessageOf<Response>, void, void> {
    const session = await this.#connected();
    if (signal.aborted) return;
    const stream = session.request(headersOf(rpc.path, {}), { signal });
    let trailers: Trailers = {};
    const readStatus = (headers: Trailers) => {
      trailers = { ...trailers, ...headers };
    };
    stream.on("response", readStatus);
    stream.on("trailers", readStatus);
    // It may come while nobody waits for an answer.
    stream.on("error", () => {});
    stream.write(encodeFrame(rpc.request, request));
    const messages = new Messages(rpc.response);
    try {
      for await (const chunk of stream) yield* messages.add(chunk as Buffer);
    } catch (error) {
      if (signal.aborted) return;
      throw connectError(error, SENT);
    } finally {
      stream.destroy();
    }
    if (trailers["grpc-status"] !== "0") throw refusalOf(trailers);
  }

  /** Sends a message with its prefix, gives the answer without. */
  async #exchange(
    path: string,
    request: Buffer,
    metadata: Record<string, string>,
    isWanted = () => true,
  ): Promise<Exchanged> {
    const held = new HeldBytes();
    let size = 0;
    const take = (chunk: Buffer) => {
      size += chunk.length;
      if (size > RESPONSE_LIMIT_BYTES) throw new CallError("the answer is too large", SENT);
      if (isWanted()) held.add(chunk);
    };
    const trailers = await this.#receive(path, request, take, "call", metadata);
    if (size < PREFIX_SIZE_BYTES) throw new CallError("no answer", SENT);
    return { message: held.bytes.subarray(PREFIX_SIZE_BYTES), trailers };
  }

  /**
   * Sends a message with its prefix; resolves when the call has ended well. What `take` throws ends it.
   * @param timed what may take `timeoutMs`: all of the call, or each silence in a stream
   */
  async #receive(
    path: string,
    request: Buffer,
    take: (chunk: Buffer) => void,
    timed: "call" | "silence",
    metadata: Record<string, string> = {},
  ): Promise<Trailers> {
    const session = await this.#connected();
    return new Promise((resolve, reject) => {
      const stream = session.request(headersOf(path, metadata));
      let trailers: Trailers = {};
      const readStatus = (headers: Record<string, unknown>) => {
        trailers = { ...trailers, ...headers };
      };
      // Not the stream's own: while the request is not taken, each answer to a liar's ping begins that anew.
      const giveUp = () => stream.destroy(new CallError("no answer in time", SENT));
      const timer = setTimeout(giveUp, this.timeoutMs + request.length / SLOW_LINK_BYTES_PER_MS).unref();
      stream.on("response", readStatus);
      stream.on("trailers", readStatus);
      stream.on("data", (chunk: Buffer) => {
        if (stream.destroyed) return;
        try {
          take(chunk);
          // Afterwards: a slow disk here is no silence there.
          if (timed === "silence") timer.refresh();
        } catch (error) {
          reject(error);
          stream.destroy();
        }
      });
      stream.on("error", (error) => reject(connectError(error, SENT)));
      stream.on("close", () => {
        clearTimeout(timer);
        if (trailers["grpc-status"] === "0") resolve(trailers);
        else reject(refusalOf(trailers));
      });
      stream.end(request);
    });
  }

  /** Whether GET /health says that this member serves, and has room for more. */
  healthy(): Promise<boolean> {
    return this.#isWell("/health");
  }

  /** Whether this member serves, be it that it takes deletes only. */
  serves(): Promise<boolean> {
    return this.#isWell("/health?exclude=NOSPACE");
  }

  /** What Prometheus would read; empty where it gives none. */
  async metrics(): Promise<string> {
    return (await this.#page("/metrics")) ?? "";
  }

  async #isWell(path: string): Promise<boolean> {
    return (await this.#page(path)) !== undefined;
  }

  /** Undefined unless all of it comes in time, with status 200. */
  #page(path: string): Promise<string | undefined> {
    return new Promise((resolve) => {
      const request = this.#get(path, AbortSignal.timeout(Math.ceil(this.timeoutMs)));
      request.on("response", (response) => {
        let text = "";
        response.setEncoding("utf8").on("data", (part: string) => {
          text += part;
          if (text.length > RESPONSE_LIMIT_BYTES) request.destroy(new Error("the answer is too large"));
        });
        response.on("end", () => resolve(response.statusCode === 200 ? text : undefined));
        response.on("error", () => resolve(undefined));
      });
      request.on("error", () => resolve(undefined));
      // After status 101 there is neither a response nor an error.
      request.on("upgrade", (_, socket) => {
        socket.destroy();
        resolve(undefined);
      });
    });
  }
}

function headersOf(path: string, metadata: Record<string, string>): Record<string, string> {
  return {
    ":method": "POST",
    ":path": path,
    "content-type": "application/grpc",
    te: "trailers",
    ...metadata,
  };
}

/** Why a call did not end well. A liar's text could make decodeURIComponent throw, or paint on a terminal. */
function refusalOf({ "grpc-status": status, "grpc-message": text }: Trailers): CallError {
  if (status === undefined) return new CallError("no answer", SENT);
  const why = percentDecoded(String(text ?? `gRPC status ${status}`)).replace(/\p{Cc}/gu, "?");
  const code = Number(status);
  return new CallError(why, { mayBeDone: !REFUSALS.has(code), code });
}

/** The messages of an answer that comes in pieces. */
class Messages<Response> {
  readonly #type: MessageType<Response>;
  readonly #held = new HeldBytes();

  constructor(type: MessageType<Response>) {
    this.#type = type;
  }

  /** Those that are whole now. Throws CallError. */
  *add(chunk: Buffer): Generator<MessageOf<Response>, void, void> {
    this.#held.add(chunk);
    for (let { bytes } = this.#held; bytes.length >= PREFIX_SIZE_BYTES; { bytes } = this.#held) {
      const end = PREFIX_SIZE_BYTES + bytes.readUInt32BE(1);
      if (end > RESPONSE_LIMIT_BYTES) throw new CallError("the answer is too large", SENT);
      if (bytes.length < end) return;
      const message = bytes.subarray(PREFIX_SIZE_BYTES, end);
      this.#held.drop(end);
      yield decodeAnswer(this.#type, message);
    }
  }
}
