/**
 * The memory that clients make this process hold: open calls, requests that are not complete, answers that are not
 * read, watches. It is counted for each connection, for each client (all its connections) and for all together. From
 * the first bound of one of them on long answers are made one after the other; at the second one the connection that
 * holds most is ended.
 *
 * Requests that are being worked on count for all together only, and have bounds of their own at which more are refused:
 * to end a connection would not free those that wait for agreement, and an honest client may have many.
 * Only for a client that has more than half with them do they decide who is ended (memory-accounts.ts).
 */
import {
  Account,
  AllClients,
  CLIENT_PART,
  type ClientShare,
  CONNECTION_PART,
  type Line,
} from "./memory-accounts.ts";

export type { ClientShare };

/** Answers up to this size do not wait for long ones: clients that list in pages do not wait for those that do not. */
const SHORT_ANSWER_BYTES = 4 * 1024 * 1024;
/** Up to this size they are made in any case. */
export const TINY_ANSWER_BYTES: number = 128 * 1024;
/** What requests may take, of one client and of all; from a part of that on they are copied out of what they came in. */
const CLIENT_REQUESTS_PART = 0.25;
const ALL_REQUESTS_PART = 0.5;
const CROWDED_PART = 0.25;
/** A client whose requests take less than this is not refused for those of others, until all of them take that. */
const MODEST_REQUESTS_PART = 1 / 64;
const ALL_REQUESTS_PART_MAX = 0.75;
/** Requests that count up to so much are taken in any case: each has a stream, which counts for its connection. */
const SHORT_REQUEST_BYTES = 4096;
/** With no more than this it is not the clients that fill a heap. A kube-apiserver at rest has less. */
const HARMLESS_PART = 1 / 32;
const WAKE_INTERVAL_MS = 50;

/** What one connection holds. */
export class ConnectionMemory extends Account {
  readonly #memory: ClientMemory;
  readonly #end: () => void;
  #closed = false;
  #whenEnded: (() => void) | undefined;

  constructor(memory: ClientMemory, client: Account, totalSizeBytes: number, end: () => void) {
    super(totalSizeBytes, CONNECTION_PART, client);
    this.#memory = memory;
    this.#end = end;
  }

  get client(): ClientShare {
    return this.parent!;
  }

  /** Counts memory that is taken, or (negative) given back. May end this connection or another one. */
  add(sizeBytes: number): void {
    if (this.#closed) return;
    if (this.isLarge) this.parent!.largeSizeBytes -= this.sizeBytes;
    if (this.sizeBytes + sizeBytes >= this.bounds.growSizeBytes)
      this.parent!.largeSizeBytes += this.sizeBytes + sizeBytes;
    for (let each: Account | undefined = this; each !== undefined; each = each.parent) {
      each.sizeBytes += sizeBytes;
      if (sizeBytes > 0 && each.sizeBytes > each.bounds.endSizeBytes) this.#memory.relieve(each);
    }
  }

  /** Counts requests of its client, or (negative) gives them back, also when the connection is gone. */
  addRequest(sizeBytes: number): void {
    this.#memory.addRequest(this.parent!, sizeBytes);
  }

  /** Whether a request that takes so much is let in. */
  hasRoomForRequest(sizeBytes: number): boolean {
    return sizeBytes <= SHORT_REQUEST_BYTES || !this.#memory.requestsTake(this.parent!, 1);
  }

  /** Requests take so much that it is worth a copy to keep no more of the next one than its bytes. */
  get hasManyRequests(): boolean {
    return this.#memory.requestsTake(this.parent!, CROWDED_PART);
  }

  /** Whether so much more leaves this connection and its client a margin. What other clients hold does not matter here. */
  canTake(sizeBytes: number): boolean {
    return this.leavesMargin(sizeBytes) && this.parent!.leavesMargin(sizeBytes);
  }

  /**
   * The same for events. On a connection that holds little they do not wait for the large ones of its client, which may never give
   * anything back: a kube-apiserver has one for each resource, and a tenant can fill those for events. At the bound a large one is ended.
   */
  canTakeEvents(sizeBytes: number): boolean {
    const client = this.parent!;
    const isModest = !this.isLarge && this.sizeBytes + sizeBytes <= SHORT_ANSWER_BYTES;
    return (
      this.leavesMargin(sizeBytes) && client.leavesMargin(sizeBytes - (isModest ? client.largeSizeBytes : 0))
    );
  }

  /**
   * Whether an answer of this size, of which `countedBytes` count already, is long and about to cost this client a connection.
   * Others may have written what it asks for: so the answer is given up instead. Not one that `mayGrow` will have wait.
   */
  isTooLong(answer: object, sizeBytes: number, countedBytes: number): boolean {
    return (
      sizeBytes >= SHORT_ANSWER_BYTES &&
      !this.canTake(sizeBytes - countedBytes) &&
      this.#hasRoomFor(answer, sizeBytes)
    );
  }

  /** An answer that can be cut short ends before it has this size: those beside it need room, too. */
  get pageSizeBytesMax(): number {
    return Math.max(this.bounds.growSizeBytes, SHORT_ANSWER_BYTES);
  }

  /**
   * Whether an answer that holds so much may go on growing now; if not, `wake` is called once it may. Long answers
   * are told apart by their objects; `forget` has to be called when they are read or given up.
   *
   * @param isWhole whether it will be no larger than that
   */
  mayGrow(answer: object, sizeBytes: number, wake: () => void, isWhole = false): boolean {
    if (sizeBytes < TINY_ANSWER_BYTES) return true;
    // One that has shrunk stays long: the oldest short one may have become long, and wait for it.
    const isShort = sizeBytes < SHORT_ANSWER_BYTES && !this.answers.has(answer);
    const hasRoom = () =>
      isShort ? this.#admitsShort(answer, isWhole) : this.#admitsLong(answer, sizeBytes);
    if (hasRoom()) return true;
    this.#memory.wait(answer, hasRoom, wake);
    return false;
  }

  #admitsShort(answer: object, isWhole: boolean): boolean {
    const client = this.parent!;
    if (this.hasRoomForShort && client.hasRoomForShort) return true;
    // A read that begins anew may be of the other kind now. Two that stood in both lines would wait for each other.
    this.#lineOf(!isWhole).delete(answer);
    const line = this.#lineOf(isWhole);
    line.add(answer);
    return line.first === answer;
  }

  #lineOf(isWhole: boolean): Line {
    return isWhole ? this.parent!.wholeAnswers : this.parent!.shortAnswers;
  }

  /** Whether it stands in a line with more answers than a client may have waiting. */
  isInTooLongLine(answer: object): boolean {
    const { answers, shortAnswers, wholeAnswers } = this.parent!;
    return [answers, shortAnswers, wholeAnswers].some((line) => line.isTooLong && line.has(answer));
  }

  #admitsLong(answer: object, sizeBytes: number): boolean {
    this.answers.add(answer);
    this.#memory.all.lineUp(this.parent!, answer);
    return this.#hasRoomFor(answer, sizeBytes);
  }

  #hasRoomFor(answer: object, sizeBytes: number): boolean {
    const client = this.parent!;
    return (
      (!this.isLarge || this.isOldest(answer)) &&
      (!client.isLarge || client.isOldest(answer)) &&
      this.#memory.all.hasRoomFor(client, answer, sizeBytes <= this.pageSizeBytesMax)
    );
  }

  forget(answer: object): void {
    if (this.answers.has(answer)) this.#memory.all.leaveLine(this.parent!, answer);
    this.answers.delete(answer);
    this.#memory.stopWaiting(answer);
    for (const line of [this.parent!.shortAnswers, this.parent!.wholeAnswers]) {
      // By the timer alone they would be twenty a second.
      const next = line.delete(answer);
      if (next !== undefined) this.#memory.wakeIfRoom(next);
    }
  }

  override end(): void {
    this.close();
    this.#end();
    this.#whenEnded?.();
  }

  /** Calls this once nothing is counted here any more because it held too much, or at once where that is so already. */
  whenEnded(callback: () => void): void {
    if (this.#closed) callback();
    else this.#whenEnded = callback;
  }

  /** The connection is gone, and all it held. */
  close(): void {
    if (this.#closed) return;
    this.add(-this.sizeBytes);
    this.#closed = true;
    this.#memory.closed(this);
  }
}

export class ClientMemory {
  readonly #totalSizeBytes: number;
  readonly all: AllClients;
  readonly #clients = new Map<string, Account>();
  readonly #waiting = new Map<object, { readonly hasRoom: () => boolean; readonly wake: () => void }>();
  #timer: NodeJS.Timeout | undefined;
  #isHeapFull = false;
  /** Connections that were ended because they held too much. */
  endedTotal = 0;

  constructor(totalSizeBytes: number) {
    this.#totalSizeBytes = totalSizeBytes;
    this.all = new AllClients(totalSizeBytes);
  }

  get sizeBytes(): number {
    return this.all.sizeBytes;
  }

  /** A new connection of the client of this name; `end` ends it. */
  connect(
    client: string,
    end: () => void,
    who: Partial<Pick<ClientShare, "isOperator" | "commonName">> = {},
  ): ConnectionMemory {
    let account = this.#clients.get(client);
    if (account === undefined) {
      account = Object.assign(new Account(this.#totalSizeBytes, CLIENT_PART, this.all), who);
      account.name = client;
      this.#clients.set(client, account);
    }
    return new ConnectionMemory(this, account, this.#totalSizeBytes, end);
  }

  addRequest(client: Account, sizeBytes: number): void {
    // Short ones go beyond the bound of their client: that must not use up the room of others.
    const sizeBytesMax = this.#totalSizeBytes * CLIENT_REQUESTS_PART;
    this.all.requestsSizeBytes -= Math.min(client.requestsSizeBytes, sizeBytesMax);
    client.requestsSizeBytes += sizeBytes;
    this.all.requestsSizeBytes += Math.min(client.requestsSizeBytes, sizeBytesMax);
    this.all.sizeBytes += sizeBytes;
    if (sizeBytes > 0) this.relieve(this.all);
    else this.#forgetIfIdle(client);
  }

  /** Whether the requests of this client, or those of all, take this part of what they may. */
  requestsTake(client: Account, part: number): boolean {
    const sizeBytes = this.#totalSizeBytes * part;
    const isModest = client.requestsSizeBytes < sizeBytes * MODEST_REQUESTS_PART;
    return (
      (this.#isHeapFull && !isModest) ||
      client.requestsSizeBytes >= sizeBytes * CLIENT_REQUESTS_PART ||
      this.all.requestsSizeBytes >= sizeBytes * (isModest ? ALL_REQUESTS_PART_MAX : ALL_REQUESTS_PART)
    );
  }

  closed(connection: ConnectionMemory): void {
    const client = connection.parent!;
    client.parts.delete(connection);
    this.#forgetIfIdle(client);
  }

  #forgetIfIdle(client: Account): void {
    // Who connects anew has not more than before.
    if (client.parts.size > 0 || client.pendingRequests > 0 || client.requestsSizeBytes > 0) return;
    if (this.all.parts.delete(client)) this.#clients.delete(client.name);
  }

  /** What a collection has left of the heap. Where it is nearly full, connections are ended, and requests, which no end frees, are refused. */
  noteHeap(isFull: boolean): void {
    this.#isHeapFull = isFull;
    if (isFull) this.#halve();
  }

  /** Ends connections until they hold half as much, or next to nothing, in the order of `relieve`. */
  #halve(): void {
    const all = [...this.all.parts].flatMap(({ parts, sizeBytes }) => {
      let clientBytes = sizeBytes;
      const largestFirst = [...parts].sort((a, b) => b.sizeBytes - a.sizeBytes);
      return largestFirst.map((connection) => {
        clientBytes -= connection.sizeBytes;
        // What its client holds when it is this one's turn.
        return { connection, turnBytes: clientBytes + connection.sizeBytes };
      });
    });
    let heldBytes = all.reduce((sum, { connection }) => sum + connection.sizeBytes, 0);
    const leftBytes = Math.max(heldBytes / 2, this.#totalSizeBytes * HARMLESS_PART);
    for (const { connection } of all.sort((a, b) => b.turnBytes - a.turnBytes)) {
      if (heldBytes <= leftBytes) return;
      heldBytes -= connection.sizeBytes;
      this.endedTotal++;
      connection.end();
    }
  }

  /** Ends connections, of the client that holds most the one that holds most, until the account is within its bound. */
  relieve(account: Account): void {
    while (account.sizeBytes > account.bounds.endSizeBytes) {
      let largest = account;
      while (largest.parts.size > 0) largest = largest.greediestPart;
      if (largest.sizeBytes === 0 || largest === this.all) return;
      this.endedTotal++;
      largest.end();
    }
  }

  wait(answer: object, hasRoom: () => boolean, wake: () => void): void {
    this.#waiting.set(answer, { hasRoom, wake });
    this.#timer ??= setInterval(() => this.#wake(), WAKE_INTERVAL_MS).unref();
  }

  stopWaiting(answer: object): void {
    if (!this.#waiting.delete(answer) || this.#waiting.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  #wake(): void {
    for (const answer of this.#waiting.keys()) this.wakeIfRoom(answer);
  }

  wakeIfRoom(answer: object): void {
    const waiting = this.#waiting.get(answer);
    if (waiting?.hasRoom() !== true) return;
    this.stopWaiting(answer);
    waiting.wake();
  }
}
