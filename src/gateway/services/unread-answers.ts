/**
 * Streamed answers that wait for their client to read on. A kube-apiserver reads a list for a watch only as fast as the tenant does who has
 * asked: such lists must not use up its memory here, or the events for its caches wait for that tenant, also those that revoke its rights.
 */
import { TransientMap } from "../../base/transient-map.ts";
import type { ConnectionMemory } from "../../grpc/memory.ts";
import type { ClientShare } from "../../grpc/memory-accounts.ts";
import type { StreamCall } from "../../grpc/server/method.ts";

/** How long a message may wait where a client has too many: less where events would wait for it. */
export const UNREAD_MS = { usual: 5_000, pressed: 500 } as const;
const LOOK_MS = 100;
/** Of one client in one look. */
const ENDED_MAX = 256;

type Unread = Pick<StreamCall, "client" | "seat" | "bufferedBytes" | "abort">;

interface OfClient {
  /** The one that has waited longest first. */
  readonly calls: TransientMap<Unread, { readonly sinceMs: number; readonly sizeBytes: number }>;
  sizeBytes: number;
}

export class UnreadAnswers {
  readonly #clients = new TransientMap<ClientShare, OfClient>();
  /** Clients for which a look is planned. */
  readonly #watched = new WeakSet<ClientShare>();

  /** It waits from now on, until `forget`. */
  add(call: Unread): void {
    const { client, bufferedBytes } = call;
    const unread: OfClient = this.#clients.get(client) ?? { calls: new TransientMap(), sizeBytes: 0 };
    this.#clients.set(client, unread);
    unread.calls.set(call, { sinceMs: performance.now(), sizeBytes: bufferedBytes });
    unread.sizeBytes += bufferedBytes;
    this.#lookLater(client, call.seat.memory.bounds.growSizeBytes);
  }

  forget(call: Unread): void {
    const unread = this.#clients.get(call.client);
    const sizeBytes = unread?.calls.get(call)?.sizeBytes;
    if (unread === undefined || sizeBytes === undefined) return;
    unread.calls.delete(call);
    unread.sizeBytes -= sizeBytes;
    if (unread.calls.size === 0) this.#clients.delete(call.client);
  }

  #lookLater(client: ClientShare, sizeBytesMax: number): void {
    if ((this.#clients.get(client)?.sizeBytes ?? 0) <= sizeBytesMax || this.#watched.has(client)) return;
    this.#watched.add(client);
    setTimeout(() => this.#look(client, sizeBytesMax), LOOK_MS).unref();
  }

  #look(client: ClientShare, sizeBytesMax: number): void {
    const unread = this.#clients.get(client);
    for (
      let ended = 0;
      unread !== undefined && unread.sizeBytes > sizeBytesMax && ended < ENDED_MAX;
      ended++
    ) {
      const [call, { sinceMs }] = unread.calls[Symbol.iterator]().next().value!;
      if (performance.now() - sinceMs < patienceMs(call.seat.memory)) break;
      this.forget(call);
      call.abort();
    }
    this.#watched.delete(client);
    this.#lookLater(client, sizeBytesMax);
  }
}

function patienceMs(memory: ConnectionMemory): number {
  return memory.hasRoomForShort && memory.parent!.hasRoomForShort ? UNREAD_MS.usual : UNREAD_MS.pressed;
}
