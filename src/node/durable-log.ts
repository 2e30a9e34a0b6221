/**
 * The write-ahead log as the host loop uses it: numbers checked, syncs measured, and cut only once the state
 * that makes its records needless is on disk. The state in turn waits for the log.
 */
import { assert } from "../base/assert.ts";
import { LOG_OVERLOAD_SIZE_BYTES } from "../base/limits.ts";
import type { Log } from "../storage/log.ts";
import type { HostLog } from "./host-loop.ts";
import type { Logger } from "./logger.ts";

export interface DurableLogOptions {
  /** Resolves once all that was committed to the state so far is on disk. */
  readonly stateFlushed: () => Promise<void>;
  /** Told how long each sync took. */
  readonly synced: (durationMs: number) => void;
  readonly fatal: (error: unknown) => void;
}

export class DurableLog implements HostLog {
  readonly #options: DurableLogOptions;
  readonly #log: Log;
  readonly #logger: Pick<Logger, "info">;
  #wasDirect = true;
  /** Sequence up to which records may go once the state is flushed; 0 when nothing waits. */
  #truncateBefore = 0;
  #flushing = false;
  #closing: Promise<void> | undefined;

  constructor(log: Log, logger: Pick<Logger, "info">, options: DurableLogOptions) {
    this.#options = options;
    this.#log = log;
    this.#logger = logger;
  }

  get bufferedBytes(): number {
    return this.#log.bufferedBytes;
  }

  /** Stands for the oldest write that is not done; undefined where there is none. */
  get awaitedWrite(): unknown {
    return this.#log.bufferedBytes > 0 ? this.#log.durableSequence : undefined;
  }

  get isDirect(): boolean {
    return this.#log.isDirect;
  }

  get overloaded(): boolean {
    return this.#log.bufferedBytes > LOG_OVERLOAD_SIZE_BYTES;
  }

  append(sequence: number, record: Uint8Array): void {
    const given = this.#log.append(record);
    assert(given === sequence, `the log gives ${given} to the record that the replica numbers ${sequence}`);
  }

  sync(done: (durableSequence: number) => void): void {
    const startedMs = performance.now();
    this.#log.sync((sequence) => {
      this.#options.synced(performance.now() - startedMs);
      if (this.#wasDirect && !this.isDirect) {
        this.#wasDirect = false;
        this.#logger.info("the log is written through the page cache: file system or disk refuse O_DIRECT");
      }
      done(sequence);
    });
  }

  /**
   * Resolves once the records of all steps so far are on disk, also of the step in progress. A state that came there first would
   * leave a gap in the log at a loss of power, and the decisions before a gap are not handed out. Or a start would not know that it is on probation.
   */
  async caughtUp(): Promise<void> {
    // The loop appends when the step is over.
    await Promise.resolve();
    if (this.#closing !== undefined) await this.#closing;
    else if (this.#log.bufferedBytes > 0) await new Promise((resolve) => this.#log.sync(resolve));
  }

  truncate(before: number): void {
    this.#truncateBefore = Math.max(this.#truncateBefore, before);
    if (!this.#flushing) this.#flush();
  }

  #flush(): void {
    const before = this.#truncateBefore;
    this.#flushing = true;
    this.#options.stateFlushed().then(
      () => {
        this.#flushing = false;
        if (this.#closing !== undefined) return;
        this.#log.truncateBefore(before);
        if (this.#truncateBefore > before) this.#flush();
      },
      (error: unknown) => {
        if (this.#closing === undefined) this.#options.fatal(error);
      },
    );
  }

  close(): Promise<void> {
    this.#closing ??= this.#log.close();
    return this.#closing;
  }
}
