/** grpc.health.v1.Health: whether this process may answer, for the whole server (service ""). */

import { isUtf8 } from "node:buffer";
import {
  decodeMessage,
  encodeFrame,
  type MessageOf,
  type MessageType,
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
function readRequest<Specs>(type: MessageType<Specs>, bytes: Buffer): MessageOf<Specs> {
  try {
    return decodeMessage({ ...type, shape: messageShape(type.name) }, bytes);
  } catch (error) {
    if (error instanceof ProtoError) throw new ProtoError("proto: cannot parse invalid wire-format data");
    throw error;
  }
}

/** `service` of a HealthCheckRequest, as a byte string. Throws ProtoError. */
export function readHealthRequest(bytes: Buffer): string {
  const { service = "" } = readRequest(healthRpcs.check.request, bytes);
  if (!isUtf8(Buffer.from(service, "latin1"))) throw new ProtoError("string field contains invalid UTF-8");
  return service;
}

export class HealthService {
  readonly methods: readonly Method[];
  readonly #context: ServiceContext;
  readonly #watches = new Set<HealthWatch>();
  readonly #turns: Turns;
  readonly #lane = new Lane();

  constructor(context: ServiceContext, turns: Turns) {
    this.#turns = turns;
    this.#context = context;
    this.methods = [
      unary(healthRpcs.check.path, (message, call) => this.#check(message, call)),
      unary(healthRpcs.list.path, (message, call) => {
        readRequest(healthRpcs.list.request, message);
        const statuses = [{ key: "", value: { status: this.#status("") } }];
        call.reply(encodeFrame(healthRpcs.list.response, { statuses }));
      }),
      streaming(healthRpcs.watch.path, (call) => new HealthWatch(call, this.#watches, this.#status)),
    ];
  }

  /** Tells the watching clients when the status changed; called every now and then. */
  tick(): void {
    const stale = () => [...this.#watches].filter((watch) => watch.isStale);
    this.#turns.forEach(this.#lane, stale, (watch) => watch.update());
  }

  readonly #status = (service: string): ServingStatus => {
    if (service !== "") return ServingStatus.serviceUnknown;
    return this.#context.backend.unready() === undefined ? ServingStatus.serving : ServingStatus.notServing;
  };

  #check(message: Buffer, call: UnaryCall): void {
    const status = this.#status(readHealthRequest(message));
    if (status === ServingStatus.serviceUnknown) {
      call.fail({ code: GrpcCode.notFound, message: "unknown service" });
    } else call.reply(encodeFrame(healthRpcs.check.response, { status }));
  }
}

/** One Health.Watch call: the status now, and again whenever it changes. */
class HealthWatch extends AnswerStream<string> {
  readonly #watches: Set<HealthWatch>;
  readonly #status: (service: string) => ServingStatus;
  #service = "";
  #sent: ServingStatus | undefined;

  constructor(call: StreamCall, watches: Set<HealthWatch>, status: (service: string) => ServingStatus) {
    super(call);
    this.#watches = watches;
    this.#status = status;
  }

  protected read(message: Buffer): string {
    return readHealthRequest(message);
  }

  protected begin(service: string): void {
    this.#service = service;
    this.#watches.add(this);
    this.update();
  }

  /** Whether the status is another one than the last sent, and can be sent. */
  get isStale(): boolean {
    return this.#status(this.#service) !== this.#sent && this.call.bufferedBytes === 0;
  }

  update(): void {
    if (!this.isStale) return;
    this.#sent = this.#status(this.#service);
    this.call.write(encodeFrame(healthRpcs.watch.response, { status: this.#sent }));
  }

  drain(): void {
    this.update();
  }

  close(): void {
    this.#watches.delete(this);
  }
}
