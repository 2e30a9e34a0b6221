/**
 * Decisions of the own log that a start cannot repeat, for the state before them never came to the disk. This member has voted for
 * them, and may be the only correct one that has them: it takes them from there once it has come so far again.
 */
import { equalBytes, toByteString } from "../base/bytes.ts";
import { DecodeError } from "../base/codec.ts";
import { isHistoryFull } from "./alone.ts";
import type { Core } from "./core.ts";
import { adopt, decidedEntry } from "./decision.ts";
import type { DecidedEntry } from "./decision-history.ts";
import { restoreBody } from "./kept-values.ts";

/** Of the history, with each tick. */
const SLICE_SIZE_BYTES = 64 * 1024;
/** A failing disk may hold the thread each time. */
const READ_AGAIN_MS = 1_000;

export class Stranded {
  /** The records of each such instance. */
  readonly #sequences = new Map<number, readonly number[]>();
  #last = 0;
  #notBeforeMs = 0;

  add(cid: number, sequences: readonly number[]): void {
    this.#sequences.set(cid, sequences);
    this.#last = Math.max(this.#last, cid);
  }

  tick(core: Core): void {
    if (this.#sequences.size === 0 || core.monotonicMs < this.#notBeforeMs) return;
    const before = core.lastDecided;
    if (before >= this.#last) this.#sequences.clear();
    while (!core.disk.isBehind && core.history.sizeBytesAfter(before) < SLICE_SIZE_BYTES) {
      const sequences = this.#sequences.get(core.instance.cid);
      // These were within the bound once, and the last of them may end the view.
      if (sequences === undefined || isHistoryFull(core, true)) return;
      const entry = readDecision(core, sequences);
      if (entry === undefined) {
        this.#notBeforeMs = core.monotonicMs + READ_AGAIN_MS;
        return;
      }
      adopt(core, entry);
    }
  }
}

/** That of the instance in progress. The disk may have changed the records: value and bodies are found by their digests. */
function readDecision(core: Core, sequences: readonly number[]): DecidedEntry | undefined {
  const entries = sequences.flatMap((sequence) => core.pastBodies.entryAt(sequence) ?? []);
  const certificate = entries.findLast((entry) => entry.type === "decision")?.certificate;
  if (certificate === undefined) return undefined;
  try {
    for (const entry of entries) {
      if (entry.type !== "stopData" && "body" in entry && entry.body !== undefined)
        restoreBody(core, entry.body);
    }
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
  const { regency, digest } = certificate;
  const accepts = core.peers.map((_, place) => certificate.accepts.find(({ member }) => member === place));
  const entry = decidedEntry(core, { regency, digest, digestKey: toByteString(digest), accepts });
  return entry !== undefined && equalBytes(entry.value.previousDigest, core.lastDigest) ? entry : undefined;
}
