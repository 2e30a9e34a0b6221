/**
 * Operations that wait for a bundle, queues for each client. They are taken one of each client after the other, so that
 * who asks for much at a time waits for itself, and nobody else does. A client's sizes take turns, too: all tenants of a kube-apiserver
 * are one client, and the renewal of a lease must not wait behind a thousand large objects.
 */
import { BUNDLE_SIZE_BYTES, MAX_OPERATIONS_PER_BUNDLE } from "../base/limits.ts";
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
  /** Its client, where it may take long (dear-operations.ts). */
  readonly payer?: object | undefined;
}

/** From this load on an operation is heavy (heavy-operations.ts). */
export const HEAVY_LOAD_BYTES: number = 32 << 10;
/** Loads from which an operation has the next queue. The smallest update of Kubernetes counts for 4.5 KiB. */
const SIZES_BYTES = [0, 6 << 10, HEAVY_LOAD_BYTES, 128 << 10, 512 << 10] as const;

/**
 * An operation uses up a turn for each place in a bundle that its load is worth. Else small ones would go no quicker than large
 * ones do, which at a master that is paced is a hundred and fifty a second.
 */
const TURN_LOAD_BYTES = BUNDLE_SIZE_BYTES / MAX_OPERATIONS_PER_BUNDLE;

interface Queue {
  /** Turns that it leaves out, for its last operation has used them up. */
  turnsOwed: number;
  /** Undefined where one was taken: no bound counts its bytes any more. */
  readonly operations: (WaitingOperation | undefined)[];
  /** Index of the one that comes next. */
  next: number;
  sizeBytes: number;
}

interface OfClient {
  /** By size; undefined where none waits. */
  readonly queues: (Queue | undefined)[];
  /** The size whose turn it is, or the next one that has any. */
  turn: number;
  /** As of a queue, among clients. */
  turnsOwed: number;
  count: number;
  sizeBytes: number;
}

export interface WaitingBounds {
  readonly operations: number;
  readonly sizeBytes: number;
}

export class WaitingOperations {
  readonly #bounds: WaitingBounds;
  /** Whose turn it is next first. None is empty. */
  readonly #clients = new TransientMap<object, OfClient>();
  /** Its next operation did not fit last time, and others have passed it: it comes first now. */
  #passed: object | undefined;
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
    const own = this.#clients.get(client);
    return (
      (own?.count ?? 0) < this.#bounds.operations - this.#count &&
      (own?.sizeBytes ?? 0) < this.#bounds.sizeBytes - this.#sizeBytes
    );
  }

  add(client: object, operation: WaitingOperation): void {
    const size = sizeOf(operation.load);
    let own = this.#clients.get(client);
    if (own === undefined) {
      own = { queues: [], turn: size, turnsOwed: 0, count: 0, sizeBytes: 0 };
      this.#clients.set(client, own);
    }
    const queue = (own.queues[size] ??= { operations: [], next: 0, sizeBytes: 0, turnsOwed: 0 });
    queue.operations.push(operation);
    queue.sizeBytes += operation.bytes.length;
    own.count += 1;
    own.sizeBytes += operation.bytes.length;
    this.#count += 1;
    this.#sizeBytes += operation.bytes.length;
    this.#load += operation.load;
  }

  /**
   * Makes room for an operation of a client that has none: gives the newest of its fullest queue, if that is of a larger size and
   * not the only one there. So a tenant's flood of large objects is refused, and not what others write at its kube-apiserver.
   */
  displace(client: object, sizeBytes: number, load: number): WaitingOperation | undefined {
    const own = this.#clients.get(client);
    if (own === undefined) return undefined;
    const fullest = own.queues.reduce((a, b) => ((b?.sizeBytes ?? -1) > (a?.sizeBytes ?? -1) ? b : a))!;
    const newest = fullest.operations.at(-1)!;
    const isLarger = sizeOf(newest.load) > sizeOf(load) && newest.bytes.length >= sizeBytes;
    if (!isLarger || fullest.operations.length - fullest.next < 2) return undefined;
    fullest.operations.pop();
    fullest.sizeBytes -= newest.bytes.length;
    own.count -= 1;
    own.sizeBytes -= newest.bytes.length;
    this.#count -= 1;
    this.#sizeBytes -= newest.bytes.length;
    this.#load -= newest.load;
    return newest;
  }

  /**
   * Takes what comes next: one operation at least, and no more than so many, and so much load.
   * @param isLast whether nothing is to come behind an operation
   */
  take(countMax: number, loadMax: number, isLast?: (bytes: Uint8Array) => boolean): WaitingOperation[] {
    const taken: WaitingOperation[] = [];
    let load = 0;
    let first = this.#passed;
    this.#passed = undefined;
    while (taken.length < countMax || taken.length === 0) {
      const client = first ?? this.#nextClient();
      if (client === undefined) break;
      first = undefined;
      const own = this.#clients.get(client)!;
      const { queues } = own;
      const queue = nextQueue(own);
      const operation = queue.operations[queue.next]!;
      if (taken.length > 0 && load + operation.load > loadMax) {
        // Else one client's large operations would leave others one small operation in each bundle.
        if (this.#passed !== undefined) break;
        this.#passed = client;
        continue;
      }
      taken.push(operation);
      load += operation.load;
      queue.turnsOwed = turnsOwedFor(operation);
      // The heavy ones of all clients come as those of one, and have had their wait.
      own.turnsOwed = operation.load < HEAVY_LOAD_BYTES ? queue.turnsOwed : 0;
      queues[own.turn] = withoutNext(queue);
      own.turn = (own.turn + 1) % queues.length;
      own.count -= 1;
      own.sizeBytes -= operation.bytes.length;
      this.#sizeBytes -= operation.bytes.length;
      // One that is deleted and set again comes last.
      if (own.count === 0 || this.#clients.size > 1) this.#clients.delete(client);
      if (own.count > 0) this.#clients.set(client, own);
      if (isLast?.(operation.bytes)) break;
    }
    this.#count -= taken.length;
    this.#load -= load;
    return taken;
  }

  #nextClient(): object | undefined {
    const isAlone = this.#clients.size <= (this.#passed === undefined ? 1 : 2);
    for (;;) {
      const [first, second] = this.#clients.keys();
      const client = first === this.#passed ? second : first;
      const own = client && this.#clients.get(client);
      if (own === undefined || own.turnsOwed === 0 || isAlone) return client;
      own.turnsOwed -= 1;
      this.#clients.delete(client!);
      this.#clients.set(client!, own);
    }
  }
}

function turnsOwedFor({ id, load, isAwaited }: WaitingOperation): number {
  const turns = Math.min(Math.floor(load / TURN_LOAD_BYTES), MAX_OPERATIONS_PER_BUNDLE);
  // What is given up is not sent. Were it counted, those behind it would time out, too.
  return turns <= 1 || isAwaited?.(id) === false ? 0 : turns - 1;
}

/** Moves a client's turn on to the queue that comes next. */
function nextQueue(own: OfClient): Queue {
  for (; ; own.turn = (own.turn + 1) % own.queues.length) {
    const queue = own.queues[own.turn];
    if (queue?.turnsOwed === 0) return queue;
    if (queue !== undefined) queue.turnsOwed -= 1;
  }
}

/** Which of a client's queues an operation waits in. */
function sizeOf(load: number): number {
  return SIZES_BYTES.findLastIndex((fromBytes) => load >= fromBytes);
}

/** Undefined where that was the last. It lets go of the places of what was taken, now and then: a queue may never be empty. */
function withoutNext(queue: Queue): Queue | undefined {
  queue.sizeBytes -= queue.operations[queue.next]!.bytes.length;
  queue.operations[queue.next++] = undefined;
  if (queue.next === queue.operations.length) return undefined;
  if (queue.next >= 1024 && 2 * queue.next >= queue.operations.length) {
    queue.operations.splice(0, queue.next);
    queue.next = 0;
  }
  return queue;
}
