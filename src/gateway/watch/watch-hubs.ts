/**
 * A hub for each client that watches. Each is fed in its client's own time: however many watchers one has, and however
 * far they are behind, others get what happens at once.
 */
import type { ClientShare } from "../../grpc/memory.ts";
import type { StreamCall } from "../../grpc/server/method.ts";
import type { Turns } from "../../grpc/turns.ts";
import type { BackendErrorCode } from "../../store/types.ts";
import type { ServiceContext } from "../services/context.ts";
import { WatchHub } from "./watch-hub.ts";
import type { WatchStream } from "./watch-stream.ts";

export class WatchHubs {
  readonly #context: ServiceContext;
  readonly #turns: Turns;
  readonly #hubs = new Map<ClientShare, WatchHub>();
  /** Events sent to watchers of clients that are gone. */
  #eventsBefore = 0;

  constructor(context: ServiceContext, turns: Turns) {
    this.#context = context;
    this.#turns = turns;
    context.backend.onRevision((revision) => {
      for (const hub of this.#hubs.values()) hub.changed(revision);
    });
    context.backend.onDiverged(() => {
      for (const hub of [...this.#hubs.values()]) hub.abort("stopped", true);
    });
  }

  get streamCount(): number {
    return this.#sum((hub) => hub.streamCount);
  }

  get watcherCount(): number {
    return this.#sum((hub) => hub.watcherCount);
  }

  /** Watchers that read up from the store (etcd's slow watchers). */
  get behindCount(): number {
    return this.#sum((hub) => hub.behindCount);
  }

  /** Events sent, of all watchers. */
  get eventsTotal(): number {
    return this.#eventsBefore + this.#sum((hub) => hub.eventsTotal);
  }

  /** How late the watchers that keep up get their events, of the client at which that is worst. */
  get lagMs(): number {
    const nowMs = performance.now();
    return [...this.#hubs.values()].reduce((ms, hub) => Math.max(ms, hub.lag.ms(nowMs)), 0);
  }

  #sum(count: (hub: WatchHub) => number): number {
    let total = 0;
    for (const hub of this.#hubs.values()) total += count(hub);
    return total;
  }

  open(call: StreamCall): WatchStream {
    const { client } = call;
    let hub = this.#hubs.get(client);
    if (hub === undefined) {
      const idle = (): void => {
        this.#eventsBefore += hub!.eventsTotal;
        this.#hubs.delete(client);
      };
      hub = new WatchHub(this.#context, this.#turns, client, idle);
      this.#hubs.set(client, hub);
    }
    return hub.open(call);
  }

  /** Ends the calls of all streams at once. */
  abort(reason: BackendErrorCode): void {
    for (const hub of [...this.#hubs.values()]) hub.abort(reason);
  }

  /** The same in turns. */
  abortInTurns(reason: BackendErrorCode): void {
    for (const hub of [...this.#hubs.values()]) hub.abortInTurns(reason);
  }

  /** Goes on with what waited for the process behind, or was forgotten. */
  goOn(): void {
    for (const hub of this.#hubs.values()) hub.goOn();
  }

  close(): void {
    for (const hub of this.#hubs.values()) hub.close();
  }
}
