/**
 * Operations that wait for a bundle, a queue for each client. They are taken one of each client after the other, so that
 * who asks for much at a time waits for itself, and nobody else does.
 */
import { TransientMap } from "../base/transient-map.ts";

/** For how long an operation is wanted (see the input `submit`). */
export interface Term {
  /** By the clock of timers. */
  readonly untilMs?: number | undefined;
  readonly isAwaited?: ((id: number) => boolean) | undefined;
}

export interface WaitingOperation extends Term {
  readonly id: number;
  readonly bytes: Uint8Array;
  /** Its size, and what executing it takes this member beside that, in bytes. */
  readonly load: number;
}

interface Queue {
  /** Undefined where one was taken: no bound counts its bytes any more. */
  readonly operations: (WaitingOperation | undefined)[];
  /** Index of the one that comes next. */
  next: number;
  sizeBytes: number;
}

export interface WaitingBounds {
  readonly operations: number;
  readonly sizeBytes: number;
}

export class WaitingOperations {
  readonly #bounds: WaitingBounds;
  /** By client, whose turn it is next first. None is empty. */
  readonly #queues = new TransientMap<object, Queue>();
  #count = 0;
  #sizeBytes = 0;
  #load = 0;

  constructor(bounds: WaitingBounds) {
    this.#bounds = bounds;
  }

  get count(): number {
    return this.#count;
  }

  get load(): number {
    return this.#load;
  }

  /** Whether a client may add more: as long as it has less here than there is room left, so that there always is some. */
  hasRoomFor(client: object): boolean {
    const queue = this.#queues.get(client);
    return this.#hasRoomBeside(countOf(queue), queue?.sizeBytes ?? 0);
  }

  /** The same for one that has a queue under each of these names. */
  hasRoomForAll(names: readonly object[]): boolean {
    let [count, sizeBytes] = [0, 0];
    for (const name of names) {
      const queue = this.#queues.get(name);
      count += countOf(queue);
      sizeBytes += queue?.sizeBytes ?? 0;
    }
    return this.#hasRoomBeside(count, sizeBytes);
  }

  hasAny(names: readonly object[]): boolean {
    return names.some((name) => this.#queues.has(name));
  }

  #hasRoomBeside(count: number, sizeBytes: number): boolean {
    return (
      count < this.#bounds.operations - this.#count && sizeBytes < this.#bounds.sizeBytes - this.#sizeBytes
    );
  }

  add(client: object, operation: WaitingOperation): void {
    let queue = this.#queues.get(client);
    if (queue === undefined) {
      queue = { operations: [], next: 0, sizeBytes: 0 };
      this.#queues.set(client, queue);
    }
    queue.operations.push(operation);
    queue.sizeBytes += operation.bytes.length;
    this.#count += 1;
    this.#sizeBytes += operation.bytes.length;
    this.#load += operation.load;
  }

  /**
   * Takes what comes next: one operation at least, and no more than so many, and so much load.
   * @param isLast whether nothing is to come behind an operation
   */
  take(countMax: number, loadMax: number, isLast?: (bytes: Uint8Array) => boolean): WaitingOperation[] {
    const taken: WaitingOperation[] = [];
    let load = 0;
    while (this.#queues.size > 0) {
      const [client, queue] = this.#queues[Symbol.iterator]().next().value!;
      const operation = queue.operations[queue.next]!;
      const isFull = taken.length >= countMax || load + operation.load > loadMax;
      if (taken.length > 0 && isFull) break;
      taken.push(operation);
      load += operation.load;
      queue.operations[queue.next] = undefined;
      queue.next += 1;
      queue.sizeBytes -= operation.bytes.length;
      this.#sizeBytes -= operation.bytes.length;
      const hasMore = queue.next < queue.operations.length;
      // One that is deleted and set again comes last.
      if (!hasMore || this.#queues.size > 1) this.#queues.delete(client);
      if (hasMore) this.#queues.set(client, compacted(queue));
      if (isLast?.(operation.bytes)) break;
    }
    this.#count -= taken.length;
    this.#load -= load;
    return taken;
  }
}

function countOf(queue: Queue | undefined): number {
  return queue === undefined ? 0 : queue.operations.length - queue.next;
}

/** Lets go of the places of what was taken, now and then: a queue may never be empty. */
function compacted(queue: Queue): Queue {
  if (queue.next >= 1024 && 2 * queue.next >= queue.operations.length) {
    queue.operations.splice(0, queue.next);
    queue.next = 0;
  }
  return queue;
}
