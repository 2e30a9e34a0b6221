/** Bytes of a short list of which most places are empty: each item stands behind its place. */
import { DecodeError, type Reader, type Writer } from "../base/codec.ts";

/** Undefined where all places are empty. */
type Sparse<T> = (T | undefined)[] | undefined;

/** Of at most 65,536 places. */
export function writeSparse<T>(writer: Writer, items: Sparse<T>, write: (item: T) => void): void {
  items?.forEach((item, at) => {
    if (item === undefined) return;
    writer.boolean(true).u16(at);
    write(item);
  });
  writer.boolean(false);
}

/** A list of `size` places. Throws DecodeError. */
export function readSparse<T>(reader: Reader, size: number, read: () => T): Sparse<T> {
  let items: Sparse<T>;
  while (reader.boolean()) {
    const at = reader.u16();
    if (at >= size) throw new DecodeError(`place ${at} in a list of ${size}`);
    items ??= new Array<T | undefined>(size).fill(undefined);
    items[at] = read();
  }
  return items;
}
