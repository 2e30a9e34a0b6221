/**
 * An independent client for tests: grpc-js for the calls, protobufjs and proto/*.proto for the messages, so
 * that nothing of the door's own codecs is used on this side. It is none of the product (that is client/etcd-client.ts,
 * which knows no streams); lab/compare uses it too, with codecs that keep what they do not know.
 */
import { fileURLToPath } from "node:url";
import {
  type ChannelCredentials,
  type ChannelOptions,
  Client,
  type ClientDuplexStream,
  type ClientReadableStream,
  credentials,
  Metadata,
  type ServiceError,
} from "@grpc/grpc-js";
import protobuf from "protobufjs";

/** The schema; field names as they stand in the .proto. */
export const schema: protobuf.Root = new protobuf.Root().loadSync(
  ["etcd.proto", "auth.proto", "health.proto", "lock.proto", "election.proto"].map((name) =>
    fileURLToPath(new URL(`../proto/${name}`, import.meta.url)),
  ),
  { keepCase: true },
);

/** A message as a plain object: int64 as strings, bytes as byte strings (latin1), defaults filled in. */
// biome-ignore lint/suspicious/noExplicitAny: tests read messages of any shape.
export type Message = any;

/** Bytes of a message of this type ("etcdserverpb.PutRequest"); strings are taken as latin1 for bytes fields. */
export function encodeMessage(type: string, message: Message): Buffer {
  const found = schema.lookupType(type);
  return Buffer.from(found.encode(found.fromObject(toBytes(message))).finish());
}

function toBytes(value: Message): Message {
  if (Array.isArray(value)) return value.map(toBytes);
  if (value === null || typeof value !== "object" || value instanceof Uint8Array) return value;
  return Object.fromEntries(
    Object.entries(value).map(([name, field]) => [
      name,
      BYTES_FIELDS.has(name) && typeof field === "string" ? Buffer.from(field, "latin1") : toBytes(field),
    ]),
  );
}

const BYTES_FIELDS = new Set(["key", "range_end", "value"]);

export function decodeMessage(type: string, bytes: Uint8Array): Message {
  const found = schema.lookupType(type);
  const plain = found.toObject(found.decode(bytes), {
    longs: String,
    enums: String,
    defaults: true,
    arrays: true,
  });
  return fromBytes(plain);
}

function fromBytes(value: Message): Message {
  if (value instanceof Uint8Array) return Buffer.from(value).toString("latin1");
  if (Array.isArray(value)) return value.map(fromBytes);
  if (value === null || typeof value !== "object") return value;
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, fromBytes(field)]));
}

/** A call's failure: gRPC code and message. */
export interface Failure {
  readonly code: number;
  readonly details: string;
}

export interface CallSettings {
  readonly metadata?: Metadata;
  readonly timeoutMs?: number;
}

/** How the messages of one RPC are written and read. */
export interface Codec {
  readonly write: (request: Message) => Buffer;
  readonly read: (response: Buffer) => Message;
}

/** By the .proto; of the RPC "/package.Service/Method". */
function schemaCodec(path: string): Codec {
  const [, service = "", method = ""] = path.split("/");
  const rpc = schema.lookupService(service).methods[method]!.resolve() as protobuf.Method;
  return {
    write: (request) => encodeMessage(rpc.resolvedRequestType!.fullName.slice(1), request),
    read: (response) => decodeMessage(rpc.resolvedResponseType!.fullName.slice(1), response),
  };
}

export interface ClientOptions {
  readonly channel?: ChannelCredentials;
  readonly settings?: ChannelOptions;
  /** Codecs by the paths of RPCs; protobufjs when left out. */
  readonly codecOf?: (path: string) => Codec;
}

const identity = (bytes: Buffer): Buffer => bytes;

export class EtcdClient {
  readonly #client: Client;
  readonly #codecOf: (path: string) => Codec;

  constructor(port: number, options: ClientOptions = {}) {
    this.#codecOf = options.codecOf ?? schemaCodec;
    this.#client = new Client(`127.0.0.1:${port}`, options.channel ?? credentials.createInsecure(), {
      "grpc.max_receive_message_length": -1,
      // Without it, clients of one process share connections and then a server's per-connection order.
      "grpc.use_local_subchannel_pool": 1,
      // It would name the address as its server, which Node refuses.
      "grpc.ssl_target_name_override": "localhost",
      ...options.settings,
    });
  }

  /** Calls "/package.Service/Method". Rejects with a ServiceError (code, details). */
  async unary(path: string, request: Message = {}, settings: CallSettings = {}): Promise<Message> {
    const { write, read } = this.#codecOf(path);
    return read(await this.raw(path, write(request), settings));
  }

  /** A unary call with the bytes of the messages. */
  raw(path: string, request: Buffer, settings: CallSettings = {}): Promise<Buffer> {
    const { metadata = new Metadata(), timeoutMs } = settings;
    const options = timeoutMs === undefined ? {} : { deadline: Date.now() + timeoutMs };
    return new Promise((resolve, reject) => {
      this.#client.makeUnaryRequest(path, identity, identity, request, metadata, options, (error, answer) => {
        if (error === null) resolve(answer!);
        else reject(error);
      });
    });
  }

  /** The failure that a unary call ends with. */
  async failure(path: string, request: Message = {}, settings: CallSettings = {}): Promise<Failure> {
    try {
      await this.unary(path, request, settings);
    } catch (error) {
      const { code, details } = error as ServiceError;
      return { code, details };
    }
    throw new Error(`${path} succeeded`);
  }

  /** A bidirectional stream, whose messages are handed out as they come. */
  stream(path: string, metadata: Metadata = new Metadata()): ClientDuplexStream<Message, Message> {
    const { write, read } = this.#codecOf(path);
    return this.#client.makeBidiStreamRequest(path, write, read, metadata);
  }

  /** A bidirectional stream, whose messages are taken one by one. */
  duplex(path: string, metadata?: Metadata): Conversation {
    return new Conversation(this.stream(path, metadata));
  }

  /** A stream of answers to one request. */
  serverStream(path: string, request: Message, metadata: Metadata = new Metadata()): Conversation {
    const { write, read } = this.#codecOf(path);
    return new Conversation(this.#client.makeServerStreamRequest(path, write, read, request, metadata));
  }

  close(): void {
    this.#client.close();
  }
}

type AnyStream = ClientDuplexStream<Message, Message> | ClientReadableStream<Message>;

/** A stream whose messages are taken one by one. */
export class Conversation {
  readonly stream: AnyStream;
  readonly #messages: Message[] = [];
  readonly #waiting: { resolve: (message: Message) => void; reject: (error: Error) => void }[] = [];
  #failure: (Error & Partial<Failure>) | undefined;

  constructor(stream: AnyStream) {
    this.stream = stream;
    stream.on("data", (message: Message) => {
      const waiter = this.#waiting.shift();
      if (waiter === undefined) this.#messages.push(message);
      else waiter.resolve(message);
    });
    const over = (error: Error): void => {
      this.#failure ??= error;
      for (const { reject } of this.#waiting.splice(0)) reject(error);
    };
    stream.on("error", over);
    stream.on("end", () => over(new Error("the stream ended")));
  }

  send(message: Message): void {
    (this.stream as ClientDuplexStream<Message, Message>).write(message);
  }

  /** The next message; rejects with the stream's failure, or when none comes in time. */
  next(timeoutMs = 5_000): Promise<Message> {
    const message = this.#messages.shift();
    if (message !== undefined) return Promise.resolve(message);
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => reject(new Error("no message came in time")), timeoutMs);
      this.#waiting.push({
        resolve: (got) => {
          clearTimeout(timer);
          resolve(got);
        },
        reject: (error) => {
          clearTimeout(timer);
          reject(error);
        },
      });
    });
  }

  /** Whether nothing comes for so long. */
  async silent(forMs: number): Promise<boolean> {
    await new Promise((resolve) => setTimeout(resolve, forMs));
    return this.#messages.length === 0;
  }

  /** Half-closes. */
  end(): void {
    (this.stream as ClientDuplexStream<Message, Message>).end();
  }

  /** Resets the stream. */
  cancel(): void {
    this.stream.cancel();
  }
}
