/**
 * Shares one thread between the work for clients and what must not wait for it. In each turn of the event loop
 * clients get a few milliseconds; what is left then waits for the next turn, behind all other sockets that can be
 * read by then. Each lane (a connection) has its part in its turn, one of each client after the other, so that who wants
 * much waits for itself, over however many connections.
 */
import { TransientMap } from "../base/transient-map.ts";

/** Work for clients in one turn of the event loop, before the rest has to wait. */
const TURN_MS = 4;
/** A lane hands over to the next one after so long. */
const LANE_MS = 1;
/**
 * Long work gets so many times what all else has taken since the last turn. A write takes many turns with little to do in each, and
 * would wait out a whole one each time. Nothing is lost by short turns, for the next one begins at once.
 */
const LONG_WORK = { times: 2, minMs: 0.1 } as const;
/** So much work may go by before it is found out whether the turn is over. */
const UNNOTICED_MS = 1;

/** A part of some work; returns whether more is to come. It catches what it throws: only it knows whom to tell. */
export interface Step {
  (): boolean;
  /** Its lane forgets it. */
  isCancelled?: boolean;
}

/** A step that can be called off. Then it keeps nothing of what it has held, however long its lane has to wait. */
export class Errand {
  #step: Step | undefined;

  constructor(step: Step) {
    this.#step = step;
  }

  readonly step: Step = () => this.#step?.() ?? false;

  cancel(): void {
    this.#step = undefined;
    this.step.isCancelled = true;
  }
}

/** The work of one connection that waits, in order. */
export class Lane {
  steps: Step[] = [];
  queued = false;
  /** How much it has had of its part, which may take several turns. */
  hadMs = 0;
  /** The next lane of its client that waits. */
  behind: Lane | undefined;
  /** Whose connection it is. */
  readonly client: object;

  /** `client`: the same object for all lanes that share one part; left out for a lane that has one of its own. */
  constructor(client?: object) {
    this.client = client ?? this;
  }
}

/**
 * For work that has to keep up with what others do, as watches with writes. Such lanes get every other part of their client,
 * however many of its connections are busy.
 */
export class UrgentLane extends Lane {}

/** Lanes in order. No Set, for to take the first of that walks over all that were taken before. */
class Chain {
  #first: Lane | undefined;
  #last: Lane | undefined;

  get isEmpty(): boolean {
    return this.#first === undefined;
  }

  add(lane: Lane): void {
    if (this.#last === undefined) this.#first = lane;
    else this.#last.behind = lane;
    this.#last = lane;
  }

  take(): Lane {
    const lane = this.#first!;
    this.#first = lane.behind;
    if (this.#first === undefined) this.#last = undefined;
    lane.behind = undefined;
    return lane;
  }
}

/** Lanes that wait, by their clients, whose turn is next first. */
class LaneQueue {
  readonly #clients = new TransientMap<object, { usual: Chain; urgent: Chain; wasUrgent: boolean }>();
  /** One whose part is not over: it goes on before all others. */
  unfinished: Lane | undefined;

  get isEmpty(): boolean {
    return this.#clients.size === 0 && this.unfinished === undefined;
  }

  add(lane: Lane): void {
    let lanes = this.#clients.get(lane.client);
    if (lanes === undefined) {
      lanes = { usual: new Chain(), urgent: new Chain(), wasUrgent: false };
      this.#clients.set(lane.client, lanes);
    }
    (lane instanceof UrgentLane ? lanes.urgent : lanes.usual).add(lane);
  }

  /** The lane whose turn it is; its client's others wait until all other clients had theirs. */
  take(): Lane | undefined {
    const { unfinished } = this;
    this.unfinished = undefined;
    if (unfinished !== undefined) return unfinished;
    for (const [client, lanes] of this.#clients) {
      const { usual, urgent } = lanes;
      lanes.wasUrgent = usual.isEmpty || (!lanes.wasUrgent && !urgent.isEmpty);
      const lane = (lanes.wasUrgent ? urgent : usual).take();
      this.#clients.delete(client);
      if (!usual.isEmpty || !urgent.isEmpty) this.#clients.set(client, lanes);
      return lane;
    }
    return undefined;
  }
}

export class Turns {
  #spentMs = 0;
  #turnScheduled = false;
  /** The end of the last turn, if that has left work over. */
  #leftAtMs: number | undefined;
  /** Lanes that begin to have work. */
  readonly #fresh = new LaneQueue();
  /** Lanes that had their part and want more. */
  readonly #busy = new LaneQueue();
  /** By client: what comes before all its other work. */
  readonly #first = new TransientMap<object, Lane>();
  /** Of the step that runs, if one does: what is begun within it is part of it. */
  #startedMs: number | undefined;
  readonly #onFault: ((error: unknown) => void) | undefined;

  /** `onFault` gets what a step throws all the same. That step is over then, and all others go on. */
  constructor(onFault?: (error: unknown) => void) {
    this.#onFault = onFault;
  }

  /** Whether clients have had their time in this turn. A step that runs counts: it may begin thousands of others. */
  get exhausted(): boolean {
    const runningMs = this.#startedMs === undefined ? 0 : performance.now() - this.#startedMs;
    return this.#spentMs + runningMs >= TURN_MS;
  }

  /** Does the work now, if there is time, and else (or what is left of it) in turns to come. */
  run(lane: Lane, step: Step): void {
    const waits = lane.steps.length > 0 || this.exhausted || this.#first.has(lane.client);
    if (waits || this.#timed(step)) this.add(lane, step);
  }

  /** Does the work when all sockets that can be read now have been read. */
  add(lane: Lane, step: Step): void {
    this.#enqueue(this.#fresh, lane, step);
  }

  /** The same for a step that takes longer than a turn: short work passes it, also that of its own client. */
  addLong(lane: Lane, step: Step): void {
    this.#enqueue(this.#busy, lane, step);
  }

  /** The same for work before which nothing more is done for this client. */
  addFirst(client: object, step: Step): void {
    const lane = this.#first.get(client) ?? new Lane(client);
    this.#first.set(client, lane);
    this.add(lane, step);
  }

  /** Does the work for each item, in turns. Does nothing while the lane is still at those of the last time. */
  forEach<T>(lane: Lane, items: () => T[], work: (item: T) => void): void {
    const left = lane.queued ? [] : items();
    if (left.length === 0) return;
    this.run(lane, () => {
      try {
        work(left.pop()!);
      } catch (error) {
        this.#fault(error);
      }
      return left.length > 0;
    });
  }

  #enqueue(queue: LaneQueue, lane: Lane, step: Step): void {
    lane.steps.push(step);
    if (!lane.queued) {
      lane.queued = true;
      queue.add(lane);
    }
    this.#scheduleTurn();
  }

  /** Does a step and counts its time. */
  #timed(step: Step): boolean {
    if (this.#startedMs !== undefined) return step();
    const startedMs = performance.now();
    this.#startedMs = startedMs;
    try {
      return step();
    } catch (error) {
      this.#fault(error);
      return false;
    } finally {
      this.#startedMs = undefined;
      this.#spentMs += performance.now() - startedMs;
      if (this.#spentMs >= UNNOTICED_MS) this.#scheduleTurn();
    }
  }

  #fault(error: unknown): void {
    if (this.#onFault === undefined) throw error;
    this.#onFault(error);
  }

  #scheduleTurn(): void {
    if (this.#turnScheduled) return;
    this.#turnScheduled = true;
    setImmediate(this.#turn);
    setImmediate(this.#noteEnd);
  }

  readonly #turn = (): void => {
    const betweenMs = this.#leftAtMs === undefined ? 0 : performance.now() - this.#leftAtMs;
    const longMs = Math.min(Math.max(LONG_WORK.times * betweenMs, LONG_WORK.minMs), TURN_MS);
    this.#turnScheduled = false;
    this.#spentMs = 0;
    // Short work is done before long work goes on, of which a part is done in any case.
    this.#runLanes(this.#fresh, 0, TURN_MS);
    this.#runLanes(this.#busy, 1, longMs);
    if (!this.#fresh.isEmpty || !this.#busy.isEmpty) this.#scheduleTurn();
  };

  /** Behind what follows from the turn at once, as promises and writes to sockets do: that is the clients' work, too. */
  readonly #noteEnd = (): void => {
    this.#leftAtMs = this.#turnScheduled ? performance.now() : undefined;
  };

  /** Gives lanes their parts while there is time, and to so many in any case. */
  #runLanes(lanes: LaneQueue, least: number, forMs: number): void {
    // By the clock, too: what lies between many short steps takes longer than they do.
    const untilMs = performance.now() + forMs;
    for (let count = 0; count < least || (!this.exhausted && performance.now() < untilMs); count++) {
      const lane = lanes.take();
      if (lane === undefined) return;
      const first = this.#first.get(lane.client);
      lane.hadMs += this.#runLane(first ?? lane, Math.min(forMs, LANE_MS - lane.hadMs));
      if (first?.steps.length === 0) this.#first.delete(lane.client);
      if (lane.steps.length > 0 && lane.hadMs < LANE_MS) lanes.unfinished = lane;
      else this.#endPart(lane);
    }
  }

  /** The steps of a lane in turn, for so long. Gives how long they took. */
  #runLane({ steps }: Lane, forMs: number): number {
    const fromMs = this.#spentMs;
    let next = 0;
    while (next < steps.length && this.#spentMs - fromMs < forMs) {
      const step = steps[next++]!;
      if (this.#timed(step)) steps.push(step);
    }
    steps.splice(0, next);
    return this.#spentMs - fromMs;
  }

  #endPart(lane: Lane): void {
    lane.hadMs = 0;
    lane.steps = lane.steps.filter((step) => step.isCancelled !== true);
    if (lane.steps.length > 0) this.#busy.add(lane);
    else lane.queued = false;
  }
}
