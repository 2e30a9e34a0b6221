/** What the headers of a call in JSON ask beside it: that there is a leader, and how long it may take. */
import { parseTimeoutMs } from "../../grpc/server/deadline.ts";
import type { Dispatcher } from "../../grpc/server/dispatcher.ts";
import type { InnerCalls, InnerStreamCall, InnerUnaryCall } from "../../grpc/server/inner-call.ts";
import { DEADLINE_EXCEEDED, GrpcCode, type GrpcStatus } from "../../grpc/status.ts";
import type { Exchange } from "./exchange.ts";

/** Of calls by gRPC, with which these share it. */
export type LeaderGuard = Pick<Dispatcher, "leaderMissing" | "leaderStreams">;

export class Terms {
  readonly #calls: InnerCalls;
  readonly #guard: LeaderGuard;

  constructor(calls: InnerCalls, guard: LeaderGuard) {
    this.#calls = calls;
    this.#guard = guard;
  }

  /** Why the call is not made at all, if it is not. */
  refusalOf({ timeout, requiresLeader }: Exchange): GrpcStatus | undefined {
    if (timeout !== undefined) {
      const timeoutMs = parseTimeoutMs(timeout);
      if (timeoutMs === undefined)
        return { code: GrpcCode.invalidArgument, message: `invalid grpc-timeout: ${timeout}` };
      if (timeoutMs === 0) return DEADLINE_EXCEEDED;
    }
    return requiresLeader ? this.#guard.leaderMissing() : undefined;
  }

  /** Ends a call that was not refused when its time is over. Gives what is to be called when it is over otherwise. */
  limitTime({ timeout }: Exchange, call: InnerUnaryCall | InnerStreamCall): (() => void) | undefined {
    if (timeout === undefined || call.finished) return undefined;
    const deadline = this.#calls.after(parseTimeoutMs(timeout)!, () => call.fail(DEADLINE_EXCEEDED));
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
