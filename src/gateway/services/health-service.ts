/** grpc.health.v1.Health: whether this process may answer, for the whole server (service ""). */

import { isUtf8 } from "node:buffer";
import type { ClientShare } from "../../grpc/memory.ts";
import {
  encodeFrame,
  type MessageOf,
  type MessageType,
  readRequest,
} from "../../grpc/protobuf/message-type.ts";
import { messageShape, ProtoError } from "../../grpc/protobuf/proto-reader.ts";
import type { Method, StreamCall, UnaryCall } from "../../grpc/server/method.ts";
import { GrpcCode } from "../../grpc/status.ts";
import { Lane, type Turns } from "../../grpc/turns.ts";
import { healthRpcs } from "../messages/health-api.ts";
import { AnswerStream } from "./answer-stream.ts";
import { type ServiceContext, streaming, unary } from "./context.ts";

/** HealthCheckResponse.ServingStatus. */
const ServingStatus = { serving: 1, notServing: 2, serviceUnknown: 3 } as const;
type ServingStatus = (typeof ServingStatus)[keyof typeof ServingStatus];

/** In etcd gogo/protobuf does not read these: errors have other words, and a known field of a wrong type is an unknown one. */
function readAsGrpc<Specs>(type: MessageType<Specs>, bytes: Buffer): MessageOf<Specs> {
  try {
    return readRequest({ ...type, shape: messageShape(type.name) }, bytes);
  } catch (error) {
    if (error instanceof ProtoError) throw new ProtoError("proto: cannot parse invalid wire-format data");
    throw error;
  }
}

/** `service` of a HealthCheckRequest, as a byte string. Throws ProtoError. */
export function readHealthRequest(bytes: Buffer): string {
  const { service = "" } = readAsGrpc(healthRpcs.check.request, bytes);
  if (!isUtf8(Buffer.from(service, "latin1"))) throw new ProtoError("string field contains invalid UTF-8");
  return service;
}

/** The watches of one client. */
interface ClientWatches {
  readonly lane: Lane;
  readonly watches: Set<HealthWatch>;
  /** Whether the status has changed since their last round began. */
  isStale: boolean;
}

export class HealthService {
  readonly methods: readonly Method[];
  readonly #context: ServiceContext;
  readonly #clients = new Map<ClientShare, ClientWatches>();
  readonly #turns: Turns;
  /** Of the whole server, as watches are told it. */
  #known: ServingStatus = ServingStatus.notServing;

  constructor(context: ServiceContext, turns: Turns) {
    this.#turns = turns;
    this.#context = context;
    this.methods = [
      unary(healthRpcs.check.path, (message, call) => this.#check(message, call)),
      unary(healthRpcs.list.path, (message, call) => {
        readAsGrpc(healthRpcs.list.request, message);
        const statuses = [{ key: "", value: { status: this.#status("") } }];
        call.reply(encodeFrame(healthRpcs.list.response, { statuses }));
      }),
      streaming(healthRpcs.watch.path, (call) => new HealthWatch(call, this)),
    ];
  }

  /** Tells the watching clients when the status changed; called every now and then. */
  tick(): void {
    this.#look();
    for (const own of this.#clients.values()) {
      // A round that is still going on may have passed some before the change: the next one follows it.
      if (!own.isStale || own.lane.queued) continue;
      own.isStale = false;
      this.#turns.forEach(
        own.lane,
        () => [...own.watches],
        (watch) => watch.update(),
      );
    }
  }

  /** What a watch of this service is to be told. */
  known(service: string): ServingStatus {
    return service === "" ? this.#known : ServingStatus.serviceUnknown;
  }

  /** Has it told of changes from now on, until it is removed. */
  add(client: ClientShare, watch: HealthWatch): void {
    this.#look();
    const own = this.#clients.get(client) ?? { lane: new Lane(client), watches: new Set(), isStale: false };
    this.#clients.set(client, own);
    own.watches.add(watch);
  }

  remove(client: ClientShare, watch: HealthWatch): void {
    const watches = this.#clients.get(client)?.watches;
    if (watches?.delete(watch) && watches.size === 0) this.#clients.delete(client);
  }

  #look(): void {
    const status = this.#status("");
    if (status === this.#known) return;
    this.#known = status;
    for (const own of this.#clients.values()) own.isStale = true;
  }

  #status(service: string): ServingStatus {
    if (service !== "") return ServingStatus.serviceUnknown;
    return this.#context.backend.unready() === undefined ? ServingStatus.serving : ServingStatus.notServing;
  }

  #check(message: Buffer, call: UnaryCall): void {
    const status = this.#status(readHealthRequest(message));
    if (status === ServingStatus.serviceUnknown) {
      call.fail({ code: GrpcCode.notFound, message: "unknown service" });
    } else call.reply(encodeFrame(healthRpcs.check.response, { status }));
  }
}

/** One Health.Watch call: the status now, and again whenever it changes. */
class HealthWatch extends AnswerStream<string> {
  readonly #health: HealthService;
  #service = "";
  #sent: ServingStatus | undefined;

  constructor(call: StreamCall, health: HealthService) {
    super(call);
    this.#health = health;
  }

  protected read(message: Buffer): string {
    return readHealthRequest(message);
  }

  protected begin(service: string): void {
    this.#service = service;
    this.#health.add(this.call.client, this);
    this.update();
  }

  /** Sends the status if it is another one than the last; where that still waits, `drain` does. */
  update(): void {
    const status = this.#health.known(this.#service);
    if (this.call.bufferedBytes > 0 || status === this.#sent) return;
    this.#sent = status;
    this.call.write(encodeFrame(healthRpcs.watch.response, { status }));
  }

  drain(): void {
    this.update();
  }

  close(): void {
    this.#health.remove(this.call.client, this);
  }
}
