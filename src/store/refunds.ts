/**
 * History that one member's change made of what another one wrote. Before rules 8 it counts for the first, from then on for the second.
 * The difference is kept under all rules, so that it follows from the records alone, whenever the rules were raised.
 */
import type { Reader, Writer } from "../base/codec.ts";

/** Revision, who changed, who had written, bytes. */
const FIELDS = 4;

export class Refunds {
  /** From `#head` on, in the order of revisions. Flat, for there may be one for each old version. */
  #queue: number[] = [];
  #head = 0;
  readonly #byAuthor = new Map<number, number>();

  /** What a member gets back; negative where it pays. */
  bytesOf(author: number): number {
    return this.#byAuthor.get(author) ?? 0;
  }

  add(revision: number, changer: number, writer: number, sizeBytes: number): void {
    this.#queue.push(revision, changer, writer, sizeBytes);
    this.#move(changer, writer, sizeBytes);
  }

  #move(changer: number, writer: number, sizeBytes: number): void {
    this.#byAuthor.set(changer, this.bytesOf(changer) + sizeBytes);
    this.#byAuthor.set(writer, this.bytesOf(writer) - sizeBytes);
  }

  compact(revision: number): void {
    const queue = this.#queue;
    let at = this.#head;
    for (; at < queue.length && queue[at]! <= revision; at += FIELDS) {
      this.#move(queue[at + 1]!, queue[at + 2]!, -queue[at + 3]!);
    }
    this.#head = at;
    if (at * 2 < queue.length) return;
    this.#queue = queue.slice(at);
    this.#head = 0;
  }

  write(writer: Writer): void {
    writer.u32((this.#queue.length - this.#head) / FIELDS);
    for (let at = this.#head; at < this.#queue.length; at++) writer.u53(this.#queue[at]!);
  }

  /** Adds what `write` wrote. Throws DecodeError. */
  read(reader: Reader): void {
    for (let left = reader.u32(); left > 0; left--) {
      this.add(reader.u53(), reader.u53(), reader.u53(), reader.u53());
    }
  }
}
