/** V8's maps throw at 2^24 entries: a quota of 5.2 GiB has room for so many revisions that replace keys of two authors. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Reader, Writer } from "../base/codec.ts";
import { LARGE_MAPS } from "./large-map.ts";
import { SizeBook } from "./size-book.ts";

const ENTRIES_PER_MAP = 16;
const LAST = 100;

test("no map has an entry for each revision that several authors pay for", (context) => {
  context.mock.property(LARGE_MAPS, "entriesPerMap", ENTRIES_PER_MAP);
  const book = new SizeBook();
  const maps = new Set<Map<unknown, unknown>>();
  const { set } = Map.prototype;
  Map.prototype.set = function (key, value) {
    maps.add(this);
    return set.call(this, key, value);
  };
  for (let revision = 2; revision <= LAST; revision++) {
    for (const author of [1, 2]) {
      const version = { key: "k", sizeBytes: 70, author };
      book.addLive(version);
      book.supersede(version, revision);
    }
  }
  Map.prototype.set = set;
  assert.equal(Math.max(...Array.from(maps, ({ size }) => size)), ENTRIES_PER_MAP);

  book.compact(10);
  const writer = new Writer();
  book.write(writer);
  const again = new SizeBook();
  again.read(new Reader(writer.finish()));
  again.compact(LAST);
  assert.deepEqual([again.totalBytes, again.bytesOf(1), again.bytesOf(2)], [0, 0, 0]);
});
