/** Streams that were opened with `hasleader: true`: their clients would rather go to another master than wait at one that is cut off. */
import type { ClientShare } from "../memory.ts";
import type { GrpcStatus } from "../status.ts";
import { Lane, type Turns } from "../turns.ts";
import type { StreamCall } from "./method.ts";

export class LeaderStreams {
  readonly #turns: Turns;
  readonly #clients = new Map<ClientShare, { readonly lane: Lane; readonly calls: Set<StreamCall> }>();

  constructor(turns: Turns) {
    this.#turns = turns;
  }

  /** Gives what is to be called when the call is over. */
  add(call: StreamCall): () => void {
    const { client } = call;
    const own = this.#clients.get(client) ?? { lane: new Lane(client), calls: new Set() };
    this.#clients.set(client, own);
    own.calls.add(call);
    return () => {
      if (own.calls.delete(call) && own.calls.size === 0) this.#clients.delete(client);
    };
  }

  /** Ends them all, each in its client's turns. */
  end(status: GrpcStatus): void {
    for (const { lane, calls } of [...this.#clients.values()]) {
      this.#turns.forEach(
        lane,
        () => [...calls],
        (call) => call.attempt(() => call.finish(status)),
      );
    }
  }
}
