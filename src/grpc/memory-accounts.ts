/** What a connection, a client and all clients hold (memory.ts), who of them is the greediest, and whose long answer may grow. */

export interface MemoryBounds {
  readonly growSizeBytes: number;
  readonly endSizeBytes: number;
}

/** Bounds in relation to that of all clients together. One client leaves room for others. */
export const CLIENT_PART = 0.75;
export const CONNECTION_PART = 0.5;
const GROW_PART = 0.25;
/** From this part of its own bounds on a client's short answers are made one after the other: hundreds would cost it a connection. */
const SHORT_ANSWERS_PART = 0.5;
/** A long answer leaves the rest to the short ones beside it. */
const LONG_ANSWERS_PART = 7 / 8;
const LONGEST_ANSWER_PART = CONNECTION_PART * LONG_ANSWERS_PART;

/** Answers that have not begun hold next to nothing, and all that wait are looked at again and again: more are refused. */
export const LINE_LENGTH_MAX = 4096;

/** Answers in the order in which they came. */
export class Line {
  readonly #answers = new Set<object>();
  /** Kept, for to take the first of a Set walks over all that were taken out before. */
  first: object | undefined;

  get isTooLong(): boolean {
    return this.#answers.size > LINE_LENGTH_MAX;
  }

  has(answer: object): boolean {
    return this.#answers.has(answer);
  }

  add(answer: object): void {
    this.#answers.add(answer);
    this.first ??= answer;
  }

  /** Gives the one that has become the first by that. */
  delete(answer: object): object | undefined {
    if (!this.#answers.delete(answer) || answer !== this.first) return undefined;
    [this.first] = this.#answers;
    return this.first;
  }
}

/** What services count for a client over all its connections. */
export interface ClientShare {
  /** The same for all connections of a client. */
  readonly name: string;
  /** Whether it may ask for what only those who run this process need. */
  readonly isOperator: boolean;
  /** Of the certificate that it had to show. */
  readonly commonName: string | undefined;
  /** Requests of it that wait for agreement. */
  pendingRequests: number;
}

/** What is held under one pair of bounds, which are this part of those of all clients. */
export class Account implements ClientShare {
  sizeBytes = 0;
  /** Of a client: what those of its connections hold that are large. */
  largeSizeBytes = 0;
  requestsSizeBytes = 0;
  pendingRequests = 0;
  name = "";
  isOperator = false;
  commonName: string | undefined;
  readonly bounds: MemoryBounds;
  readonly parent: Account | undefined;
  /** What is counted in this one, too. */
  readonly parts = new Set<Account>();
  /** Of a connection or a client: long answers that are being made or read, the oldest first. */
  readonly answers = new Line();
  /** Of a client: those that were still short when it held too much for all of them. */
  readonly shortAnswers = new Line();
  /** The same of those that are made in one go. They do not wait behind lists, which may become long. */
  readonly wholeAnswers = new Line();

  constructor(totalSizeBytes: number, part: number, parent?: Account) {
    this.bounds = { growSizeBytes: totalSizeBytes * part * GROW_PART, endSizeBytes: totalSizeBytes * part };
    this.parent = parent;
    parent?.parts.add(this);
  }

  /** Ends what the account stands for, if it can be ended. */
  end(): void {}

  leavesMargin(moreBytes: number): boolean {
    return this.sizeBytes + moreBytes <= this.bounds.endSizeBytes * LONG_ANSWERS_PART;
  }

  get hasRoomForShort(): boolean {
    return this.sizeBytes < this.bounds.endSizeBytes * SHORT_ANSWERS_PART;
  }

  /** It holds so much that what can wait should. */
  get isLarge(): boolean {
    return this.sizeBytes >= this.bounds.growSizeBytes;
  }

  isOldest(answer: object): boolean {
    return this.answers.first === answer;
  }

  /** The one that is ended first; there has to be a part. */
  get greediestPart(): Account {
    let largest: Account | undefined;
    for (const part of this.parts)
      if (largest === undefined || part.sizeBytes > largest.sizeBytes) largest = part;
    return largest!;
  }
}

/**
 * All clients together. Their long answers wait for each other so that nobody loses a connection. But who does not read
 * cannot be told from who reads slowly: so what one client holds is not enough to have another wait.
 */
export class AllClients extends Account {
  /** Clients with long answers. One whose oldest is over goes to the end, however many more it has. */
  readonly #line = new Set<Account>();

  constructor(totalSizeBytes: number) {
    super(totalSizeBytes, 1);
  }

  /** Notes a long answer of this client, if that is new. */
  lineUp(client: Account, answer: object): void {
    client.answers.add(answer);
    this.#line.add(client);
  }

  /** Undoes `lineUp`. */
  leaveLine(client: Account, answer: object): void {
    if (client.isOldest(answer)) this.#line.delete(client);
    client.answers.delete(answer);
    if (client.answers.first !== undefined) this.#line.add(client);
  }

  /** Whether this answer may grow, as far as other clients are concerned. */
  hasRoomFor(client: Account, answer: object, fitsPage: boolean): boolean {
    if (!this.isLarge) return true;
    if (!client.isOldest(answer)) return false;
    const [first, second] = this.#line;
    if (client === first) return second === undefined || !this.#isOvertaken(client, second);
    const isModest = fitsPage || !client.isLarge;
    if (isModest && this.leavesMargin(0)) return true;
    // Of larger ones only one, or they would share the room and none be finished.
    return (isModest || client === second) && this.#canMakeRoomFor(client);
  }

  /** Whether the second in line has taken the room that the first would need. Never where it has to wait itself. */
  #isOvertaken(first: Account, second: Account): boolean {
    return !this.leavesMargin(0) && !this.#canMakeRoomFor(first) && this.#canMakeRoomFor(second);
  }

  /**
   * Whether the bound, should this client's answer come to it, can only cost one that holds more than the longest answer.
   * What the client holds itself is left out: that may be answers that wait behind this one, and then never gets less.
   */
  #canMakeRoomFor(client: Account): boolean {
    const othersSizeBytes = this.sizeBytes - client.sizeBytes;
    if (othersSizeBytes <= this.bounds.endSizeBytes * (1 - LONGEST_ANSWER_PART)) return true;
    const hog = this.#hog;
    return hog !== undefined && hog !== client;
  }

  /** The client that has more than half, with its requests, and something to be ended. */
  get #hog(): Account | undefined {
    for (const client of this.parts) {
      const { sizeBytes, requestsSizeBytes } = client;
      if (sizeBytes > 0 && 2 * (sizeBytes + requestsSizeBytes) > this.bounds.endSizeBytes) return client;
    }
    return undefined;
  }

  /** Answers have grown because nobody waits for a hog: that must not cost another client a connection. */
  override get greediestPart(): Account {
    return this.#hog ?? super.greediestPart;
  }
}
