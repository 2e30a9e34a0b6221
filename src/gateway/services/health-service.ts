/** grpc.health.v1.Health: whether this process may answer, for the whole server (service ""). */

import type { Method, StreamCall, UnaryCall } from "../../grpc/server/method.ts";
import { GrpcCode } from "../../grpc/status.ts";
import { Lane, type Turns } from "../../grpc/turns.ts";
import {
  encodeHealthCheckResponse,
  encodeHealthListResponse,
  readHealthRequest,
  ServingStatus,
} from "../messages/health-messages.ts";
import { AnswerStream } from "./answer-stream.ts";
import { type ServiceContext, streaming, unary } from "./context.ts";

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
      unary("/grpc.health.v1.Health/Check", (message, call) => this.#check(message, call)),
      unary("/grpc.health.v1.Health/List", (message, call) => {
        readHealthRequest(message);
        call.reply(encodeHealthListResponse(this.#status("")));
      }),
      streaming("/grpc.health.v1.Health/Watch", (call) => new HealthWatch(call, this.#watches, this.#status)),
    ];
  }

  /** Tells the watching clients when the status changed; called every now and then. */
  tick(): void {
    const stale = () => [...this.#watches].filter((watch) => watch.isStale);
    this.#turns.forEach(this.#lane, stale, (watch) => watch.update());
  }

  readonly #status = (service: string): ServingStatus => {
    if (service !== "") return ServingStatus.serviceUnknown;
    return this.#context.backend.unavailable() === undefined
      ? ServingStatus.serving
      : ServingStatus.notServing;
  };

  #check(message: Buffer, call: UnaryCall): void {
    const status = this.#status(readHealthRequest(message));
    if (status === ServingStatus.serviceUnknown) {
      call.fail({ code: GrpcCode.notFound, message: "unknown service" });
    } else call.reply(encodeHealthCheckResponse(status));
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
    this.call.write(encodeHealthCheckResponse(this.#sent));
  }

  drain(): void {
    this.update();
  }

  close(): void {
    this.#watches.delete(this);
  }
}
