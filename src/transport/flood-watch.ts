/**
 * Tells a flood from a busy peer. Between correct members each vote has its counterpart and each question its answer, so that about as
 * many messages go as come, however fast the machines are. Who stays below what is watched for here is held to its quota, no more.
 */

/** Messages that may come for each one that goes. */
const ANSWERS_PER_MESSAGE = 4;
/** Of what the quota lets through, the part that has to come beyond those: a machine that is busy reads less than all of it. */
const FLOOD_SHARE = 3 / 4;
/** Longer than it takes to read what has piled up while this process stood. */
const FLOOD_MS = 3_000;

/** Of one lane. */
export class FloodWatch {
  readonly #floodPerMs: number;
  #received = 0;
  #sent = 0;
  /** Time with a flood, less the time without one since. */
  #floodedMs = 0;

  /** @param messagesPerSecond what the lane's quota lets through */
  constructor(messagesPerSecond: number) {
    this.#floodPerMs = (FLOOD_SHARE * messagesPerSecond) / 1000;
  }

  /**
   * Whether a flood has lasted; then it is counted anew. To be called a few times a second.
   *
   * @param received messages so far, on this lane
   * @param sent messages so far, on both
   * @param counts whether this member has anything to say to what comes: one that catches up has not
   */
  isFlood(elapsedMs: number, received: number, sent: number, counts: boolean): boolean {
    const unasked = received - this.#received - ANSWERS_PER_MESSAGE * (sent - this.#sent);
    this.#received = received;
    this.#sent = sent;
    const isFlooded = counts && unasked >= this.#floodPerMs * elapsedMs;
    this.#floodedMs = Math.max(0, this.#floodedMs + (isFlooded ? elapsedMs : -elapsedMs));
    if (this.#floodedMs < FLOOD_MS) return false;
    this.#floodedMs = 0;
    return true;
  }
}
