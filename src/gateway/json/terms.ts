/** What the headers of a call in JSON ask beside it: that there is a leader, and how long it may take. */
import { TIMEOUT_MIN_MS, UNIT_MS } from "../../grpc/server/deadline.ts";
import type { Dispatcher } from "../../grpc/server/dispatcher.ts";
import type { InnerCalls, InnerStreamCall, InnerUnaryCall } from "../../grpc/server/inner-call.ts";
import { DEADLINE_EXCEEDED, GrpcCode, type GrpcStatus } from "../../grpc/status.ts";
import type { Exchange } from "./exchange.ts";

/** Of calls by gRPC, with which these share it. */
export type LeaderGuard = Pick<Dispatcher, "leaderMissing" | "leaderStreams">;

/** NaN for a text that is no timeout. etcd's gateway takes more forms than gRPC does, and 0 for none. */
function timeoutMsOf({ timeout = "" }: Exchange): number | undefined {
  if (timeout === "") return undefined;
  const [, number, unit = ""] = /^([+-]?\d{1,19})(.)$/.exec(timeout) ?? [];
  const timeoutMs = Number(number) * (UNIT_MS[unit] ?? Number.NaN);
  return timeoutMs === 0 ? undefined : timeoutMs;
}

export class Terms {
  readonly #calls: InnerCalls;
  readonly #guard: LeaderGuard;

  constructor(calls: InnerCalls, guard: LeaderGuard) {
    this.#calls = calls;
    this.#guard = guard;
  }

  /** Why the call is not made at all, if it is not. */
  refusalOf(exchange: Exchange): GrpcStatus | undefined {
    const timeoutMs = timeoutMsOf(exchange) ?? Number.POSITIVE_INFINITY;
    if (Number.isNaN(timeoutMs))
      return { code: GrpcCode.invalidArgument, message: `invalid grpc-timeout: ${exchange.timeout}` };
    if (timeoutMs < TIMEOUT_MIN_MS) return DEADLINE_EXCEEDED;
    return exchange.requiresLeader ? this.#guard.leaderMissing() : undefined;
  }

  /** Ends a call that was not refused when its time is over. Gives what is to be called when it is over otherwise. */
  limitTime(exchange: Exchange, call: InnerUnaryCall | InnerStreamCall): (() => void) | undefined {
    const timeoutMs = timeoutMsOf(exchange);
    if (timeoutMs === undefined || call.finished) return undefined;
    const deadline = this.#calls.after(timeoutMs, () => call.fail(DEADLINE_EXCEEDED));
    return () => deadline.stop();
  }

  /** The same for a stream, which also ends with the leader where it asked for that. */
  limitStream(exchange: Exchange, call: InnerStreamCall): () => void {
    const stopTime = this.limitTime(exchange, call);
    const leave = exchange.requiresLeader && !call.finished ? this.#guard.leaderStreams.add(call) : undefined;
    return () => {
      stopTime?.();
      leave?.();
    };
  }
}
