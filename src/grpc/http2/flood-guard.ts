/**
 * Counts what a connection makes us do for nothing. More than clients ever need is read slowly (waste.ts), and far more ends the
 * connection.
 */
import type { ConnectionOptions } from "./connection-options.ts";
import { ErrorCode } from "./constants.ts";
import { ConnectionError } from "./protocol-error.ts";
import { TokenBucket } from "./token-bucket.ts";

/** Frames that carry nothing (pings, settings, empty data, priorities) of one connection. */
const IDLE_FRAMES_BURST = 10_000;
const IDLE_FRAMES_PER_SECOND = 1_000;
/** Changing the windows of so many streams costs us about what a frame does. */
const STREAMS_PER_FRAME = 16;
/** So much payload counts as another frame. */
const FRAME_SIZE_BYTES = 128;
/** What a connection may waste whatever the others of its client do: greetings, and pings that keep it alive. */
const OWN_WASTE_BURST = 100;
const OWN_WASTE_PER_SECOND = 10;
/** A connection that is not read is not seen to end. So one that waits all the time is ended, within a minute. */
const WAITS_BURST_MS = 20_000;
const WAITS_MS_PER_SECOND = 500;

export class FloodGuard {
  readonly #options: ConnectionOptions;
  readonly #resets: TokenBucket;
  readonly #idleFrames: TokenBucket;
  readonly #ownWaste: TokenBucket;
  readonly #waitsMs: TokenBucket;
  /** For how long the connection is to be left unread; whoever does so sets it to 0. */
  waitMs = 0;

  constructor(options: ConnectionOptions) {
    const now = performance.now();
    this.#options = options;
    this.#resets = new TokenBucket(options.resetBurst, options.resetRatePerSecond, now);
    this.#idleFrames = new TokenBucket(IDLE_FRAMES_BURST, IDLE_FRAMES_PER_SECOND, now);
    this.#ownWaste = new TokenBucket(OWN_WASTE_BURST, OWN_WASTE_PER_SECOND, now);
    this.#waitsMs = new TokenBucket(WAITS_BURST_MS, WAITS_MS_PER_SECOND, now);
  }

  /** Counts a frame that does no work, or touches so many streams for nothing. Throws ConnectionError. */
  idleFrame(sizeBytes = 0, streamsTouched = 0): void {
    this.waste(sizeBytes, streamsTouched);
    if (!this.#idleFrames.take(performance.now(), 1 + streamsTouched / STREAMS_PER_FRAME)) {
      throw new ConnectionError(ErrorCode.enhanceYourCalm, "too many frames that do nothing");
    }
  }

  /** Counts a stream that cost us work and is thrown away. Throws ConnectionError. */
  reset(isWaste = true): void {
    if (isWaste) this.waste();
    if (!this.#resets.take(performance.now())) {
      throw new ConnectionError(ErrorCode.enhanceYourCalm, "too many resets");
    }
  }

  /** Counts a frame that is of no use. Throws ConnectionError. */
  waste(sizeBytes = 0, streamsTouched = 0): void {
    const frames = 1 + Math.floor(sizeBytes / FRAME_SIZE_BYTES) + streamsTouched / STREAMS_PER_FRAME;
    const now = performance.now();
    if (this.#ownWaste.take(now, frames)) return;
    this.waitMs = this.#options.waste.charge(this.#options.memory.client.name, frames, now);
    if (!this.#waitsMs.take(now, this.waitMs)) {
      throw new ConnectionError(ErrorCode.enhanceYourCalm, "left unread for too long");
    }
  }
}
