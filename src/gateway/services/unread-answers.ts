/**
 * Streamed answers that wait for their client to read on. A kube-apiserver reads a list for a watch only as fast as the tenant does who has
 * asked: such lists must not use up its memory here, or the events for its caches wait for that tenant, also those that revoke its rights.
 *
 * Where they hold too much, those are ended of which nothing is read any more. Where the client's memory gets short as well, all others wait
 * before they make their next message.
 */
import { TransientMap } from "../../base/transient-map.ts";
import type { ConnectionMemory } from "../../grpc/memory.ts";
import type { ClientShare } from "../../grpc/memory-accounts.ts";
import type { StreamCall } from "../../grpc/server/method.ts";

/** For how long nothing of an answer may be read where they hold too much: less where others wait for that. */
const UNREAD_MS = { usual: 5_000, pressed: 1_000 } as const;
/** More are too many, however little they hold: each takes one of the 4,096 calls of its connection. */
export const UNREAD_COUNT_MAX = 1024;
const LOOK_MS = 50;
/** Answers of one client that one look ends, and that it wakes. */
const LOOKED_MAX = 256;
/** A connection with less than this part of what all may hold does not wait for others: each resource of Kubernetes has its own. */
const MODEST_PART = 1 / 32;

interface Unread {
  /** What it holds, with its request: messages count whole until their last byte has left. */
  readonly sizeBytes: number;
  /** What was left to send at that time. */
  readonly leftBytes: number;
  readonly sinceMs: number;
}

class OfClient {
  readonly sizeBytesMax: number;
  /** The one that was looked at longest ago first. */
  readonly unread = new TransientMap<StreamCall, Unread>();
  /** Those that have nothing to send, and may not go on, with what wakes them. The oldest first. */
  readonly waiting = new TransientMap<StreamCall, () => void>();
  sizeBytes = 0;
  isWatched = false;

  constructor(memory: ConnectionMemory) {
    this.sizeBytesMax = memory.bounds.growSizeBytes;
  }

  get holdsTooMuch(): boolean {
    return this.sizeBytes > this.sizeBytesMax || this.unread.size > UNREAD_COUNT_MAX;
  }
}

export class UnreadAnswers {
  readonly #clients = new WeakMap<ClientShare, OfClient>();

  #of({ client, seat }: StreamCall): OfClient {
    const known = this.#clients.get(client) ?? new OfClient(seat.memory);
    this.#clients.set(client, known);
    return known;
  }

  /** Whether it may make its next message now. */
  hasRoom(call: StreamCall): boolean {
    const { memory } = call.seat;
    const { holdsTooMuch, sizeBytesMax } = this.#of(call);
    return !holdsTooMuch || !isShort(memory) || memory.sizeBytes < sizeBytesMax * MODEST_PART;
  }

  /** It has none, and nothing to send. `wake` is called once, when there may be some, unless `forget` is before. */
  waitForRoom(call: StreamCall, wake: () => void): void {
    const client = this.#of(call);
    client.waiting.set(call, wake);
    this.#lookLater(client);
  }

  /** It waits for its reader from now on, until `forget`. */
  add(call: StreamCall, sizeBytes: number): void {
    const client = this.#of(call);
    client.unread.set(call, { sizeBytes, leftBytes: call.bufferedBytes, sinceMs: performance.now() });
    client.sizeBytes += sizeBytes;
    this.#lookLater(client);
  }

  forget(call: StreamCall): void {
    const client = this.#of(call);
    client.sizeBytes -= client.unread.get(call)?.sizeBytes ?? 0;
    client.unread.delete(call);
    client.waiting.delete(call);
  }

  #lookLater(client: OfClient): void {
    if (client.isWatched || (!client.holdsTooMuch && client.waiting.size === 0)) return;
    client.isWatched = true;
    setTimeout(() => {
      this.#endUnread(client);
      this.#wake(client);
      client.isWatched = false;
      this.#lookLater(client);
    }, LOOK_MS).unref();
  }

  #endUnread(client: OfClient): void {
    const nowMs = performance.now();
    const patienceMs = client.waiting.size > 0 ? UNREAD_MS.pressed : UNREAD_MS.usual;
    let looked = 0;
    for (const [call, { sizeBytes, leftBytes, sinceMs }] of client.unread) {
      if (!client.holdsTooMuch || looked++ === LOOKED_MAX || nowMs - sinceMs < patienceMs) return;
      // The end of one may have ended its connection.
      if (call.finished) continue;
      this.forget(call);
      if (call.bufferedBytes < leftBytes) this.add(call, sizeBytes);
      else call.abort();
    }
  }

  #wake(client: OfClient): void {
    let looked = 0;
    for (const [call, wake] of client.waiting) {
      if (looked++ === LOOKED_MAX) return;
      if (!this.hasRoom(call)) continue;
      client.waiting.delete(call);
      wake();
    }
  }
}

/** Events wait from seven eighths on. */
function isShort(memory: ConnectionMemory): boolean {
  return !memory.hasRoomForShort || !memory.parent!.hasRoomForShort;
}
