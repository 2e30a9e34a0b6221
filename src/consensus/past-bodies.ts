/**
 * The bundles of past decisions. The newest are in memory; the others are read from the log, which has them anyway, when a member
 * that was away asks for them or they are executed again.
 */
import { equalBytes } from "../base/bytes.ts";
import { readIf } from "../base/codec.ts";
import { type Bundle, decodeBundle } from "./bundle.ts";
import type { Core } from "./core.ts";
import { decodeLogEntry, type LogEntry } from "./log-records.ts";
import { decodeValue } from "./value.ts";

/** Gives back what was appended to the log and is on disk. */
export interface LogReader {
  /** Records below this one are cut. */
  readonly firstSequence: number;
  /** Undefined where it is cut, or cannot be read. Not checked: the disk may have changed it. */
  read(sequence: number): Uint8Array | undefined;
}

/** Where the bodies of one decision are. */
export interface StoredBodies {
  /** Encoded bundles in the value's order, while they are in memory. */
  bodies: readonly Uint8Array[] | undefined;
  readonly bodiesSizeBytes: number;
  /** The record of the log that has them; 0 where none can be read. */
  readonly bodySequence: number;
}

export interface KeptBodies extends StoredBodies {
  readonly encodedValue: Uint8Array;
  /** What the whole decision takes: one without bundles is held here, too. */
  readonly sizeBytes: number;
}

/** So many have left memory before the others move up. */
const PASSED_MIN = 1024;

export class PastBodies {
  readonly #log: LogReader | undefined;
  readonly #heldSizeMaxBytes: number;
  /** From `#head` on those in memory that the log has too, oldest first. */
  #held: (KeptBodies | undefined)[] = [];
  #head = 0;
  #heldSizeBytes = 0;

  /** Without a log all stay in memory. */
  constructor(log: LogReader | undefined, heldSizeMaxBytes: number) {
    this.#log = log;
    this.#heldSizeMaxBytes = heldSizeMaxBytes;
  }

  /** Whether there is a log to read them from. */
  get canRead(): boolean {
    return this.#log !== undefined;
  }

  /** Those of the next decision. */
  add(kept: KeptBodies): void {
    if (!this.canRead || kept.bodySequence === 0 || kept.bodies === undefined) return;
    this.#held.push(kept);
    this.#heldSizeBytes += kept.sizeBytes;
  }

  /** Lets the oldest leave memory that are on disk, down to the bound. The newest stays: it may end the view. */
  release(durableSequence: number): void {
    while (this.#heldSizeBytes > this.#heldSizeMaxBytes && this.#head < this.#held.length - 1) {
      const oldest = this.#held[this.#head]!;
      if (oldest.bodySequence > durableSequence) break;
      oldest.bodies = undefined;
      this.#heldSizeBytes -= oldest.sizeBytes;
      this.#held[this.#head++] = undefined;
    }
    if (this.#head < PASSED_MIN || 2 * this.#head < this.#held.length) return;
    this.#held = this.#held.slice(this.#head);
    this.#head = 0;
  }

  /** Whether `of` is worth a try. The next view cuts the log without a look at this one. */
  has({ bodies, bodySequence }: KeptBodies): boolean {
    return bodies !== undefined || bodySequence >= this.#log!.firstSequence;
  }

  /** Undefined where the log has lost them. Not checked: whoever is sent them does that. */
  of(kept: KeptBodies): readonly Uint8Array[] | undefined {
    if (kept.bodies !== undefined) return kept.bodies;
    const entry = this.entryAt(kept.bodySequence);
    const body = entry !== undefined && entry.type !== "stopData" && "body" in entry ? entry.body : undefined;
    return body !== undefined && equalBytes(body.value, kept.encodedValue) ? body.bundles : undefined;
  }

  /** Any record of the log, as `LogReader.read` gives it. */
  entryAt(sequence: number): LogEntry | undefined {
    const record = this.#log?.read(sequence);
    return record && readIf(decodeLogEntry, record);
  }
}

/** The bundles of a decision in the history, held against its value. Undefined where it is not there, or the log has lost or changed them. */
export function decidedBundles(core: Core, cid: number): Bundle[] | undefined {
  const kept = core.history.get(cid);
  const bodies = kept && core.pastBodies.of(kept);
  if (kept === undefined || bodies === undefined) return undefined;
  const decode = (body: Uint8Array) => decodeBundle(core.hasher, core.membership.digest, body);
  const bundles: Bundle[] = [];
  for (const [i, { digest }] of decodeValue(kept.encodedValue).bundles.entries()) {
    const bundle = bodies[i] && readIf(decode, bodies[i]);
    // Bundles of the view before have its digest in theirs; they never leave memory.
    if (bundle === undefined || (kept.bodies === undefined && !equalBytes(bundle.digest, digest)))
      return undefined;
    bundles.push(bundle);
  }
  return bundles;
}
