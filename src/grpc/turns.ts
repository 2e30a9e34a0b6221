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
/** So much work may go by before it is found out whether the turn is over. */
const UNNOTICED_MS = 1;

/** A part of some work; returns whether more is to come. Must not throw. */
export type Step = () => boolean;

/** The work of one connection that waits, in order. */
export class Lane {
  steps: Step[] = [];
  queued = false;
  /** Whose connection it is. */
  readonly client: object;

  /** `client`: the same object for all lanes that share one part; left out for a lane that has one of its own. */
  constructor(client?: object) {
    this.client = client ?? this;
  }
}

/** Lanes that wait, by their clients, whose turn is next first. */
class LaneQueue {
  readonly #clients = new TransientMap<object, Set<Lane>>();

  get isEmpty(): boolean {
    return this.#clients.size === 0;
  }

  add(lane: Lane): void {
    const lanes = this.#clients.get(lane.client);
    if (lanes === undefined) this.#clients.set(lane.client, new Set([lane]));
    else lanes.add(lane);
  }

  /** The lane whose turn it is; its client's others wait until all other clients had theirs. */
  take(): Lane | undefined {
    for (const [client, lanes] of this.#clients) {
      const [lane] = lanes;
      lanes.delete(lane!);
      this.#clients.delete(client);
      if (lanes.size > 0) this.#clients.set(client, lanes);
      return lane;
    }
    return undefined;
  }
}

export class Turns {
  #spentMs = 0;
  #turnScheduled = false;
  /** Lanes that begin to have work. */
  readonly #fresh = new LaneQueue();
  /** Lanes that had their part and want more. */
  readonly #busy = new LaneQueue();
  /** Set while a step runs: what is begun within it is part of it. */
  #running = false;

  /** Whether clients have had their time in this turn. */
  get exhausted(): boolean {
    return this.#spentMs >= TURN_MS;
  }

  /** Does the work now, if there is time, and else (or what is left of it) in turns to come. */
  run(lane: Lane, step: Step): void {
    if (lane.steps.length > 0 || this.exhausted || this.#timed(step)) this.add(lane, step);
  }

  /** Does the work when all sockets that can be read now have been read. */
  add(lane: Lane, step: Step): void {
    this.#enqueue(this.#fresh, lane, step);
  }

  /** The same for a step that takes longer than a turn: short work passes it, also that of its own client. */
  addLong(lane: Lane, step: Step): void {
    this.#enqueue(this.#busy, lane, step);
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
    if (this.#running) return step();
    this.#running = true;
    const startedMs = performance.now();
    try {
      return step();
    } finally {
      this.#running = false;
      this.#spentMs += performance.now() - startedMs;
      if (this.#spentMs >= UNNOTICED_MS) this.#scheduleTurn();
    }
  }

  #scheduleTurn(): void {
    if (this.#turnScheduled) return;
    this.#turnScheduled = true;
    setImmediate(this.#turn);
  }

  readonly #turn = (): void => {
    this.#turnScheduled = false;
    this.#spentMs = 0;
    // Short work is done before long work goes on, of which a part is done in any case.
    this.#runLanes(this.#fresh, 0);
    this.#runLanes(this.#busy, 1);
    if (!this.#fresh.isEmpty || !this.#busy.isEmpty) this.#scheduleTurn();
  };

  /** Gives lanes their parts while there is time, and to so many in any case. */
  #runLanes(lanes: LaneQueue, least: number): void {
    for (let count = 0; count < least || !this.exhausted; count++) {
      const lane = lanes.take();
      if (lane === undefined) return;
      this.#runLane(lane);
      if (lane.steps.length > 0) this.#busy.add(lane);
      else lane.queued = false;
    }
  }

  /** The steps of a lane in turn, for its part of the time. */
  #runLane(lane: Lane): void {
    const untilMs = this.#spentMs + LANE_MS;
    const { steps } = lane;
    let next = 0;
    while (next < steps.length && this.#spentMs < untilMs) {
      const step = steps[next++]!;
      if (this.#timed(step)) steps.push(step);
    }
    lane.steps = steps.slice(next);
  }
}
