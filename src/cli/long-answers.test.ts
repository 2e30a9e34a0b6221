/** What a liar tells in texts that V8 hashes by their length: in a map each would be compared with all others. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { HASHED_LENGTH_MAX } from "../base/bytes.ts";
import { evidenceCommand } from "./evidence.ts";
import { askAll } from "./status-answers.ts";
import { master } from "./testing/lying-masters.ts";

const LONG = "x".repeat(HASHED_LENGTH_MAX + 1);

/** Gives how many long texts were put into maps since. */
function countLongKeys(context: TestContext): () => number {
  const { set } = Map.prototype;
  let count = 0;
  Map.prototype.set = function (key, value) {
    if (typeof key === "string" && key.length > HASHED_LENGTH_MAX) count++;
    return set.call(this, key, value);
  };
  context.after(() => {
    Map.prototype.set = set;
  });
  return () => count;
}

test("the status takes no answer that has a long name for a master", async (context) => {
  const records = [{ member: LONG, what: "leading" }];
  const lies = [
    { convictions: [{ member: LONG, isMember: true }] },
    ...["complaints", "dissents", "restraints"].map((list) => ({ [list]: records })),
    { unlinked: [LONG] },
  ];
  const endpoints = await Promise.all(lies.map((lie) => master(context, { convictions: () => lie })));
  const count = countLongKeys(context);
  const answers = await askAll({ endpoints, tls: {}, timeoutMs: 60_000 });
  assert.equal(count(), 0);
  for (const { problem } of answers) assert.match(problem!, /a name that no master can have/);
});

test("long proofs are in no map, and those that are told alike are still counted together", async (context) => {
  const telling = (...ends: string[]) =>
    master(context, {
      convictions: () => ({ convictions: ends.map((end) => ({ member: "m4", evidence: LONG + end })) }),
    });
  const endpoints = await Promise.all([telling("1", "2"), telling("1"), telling("1")]);
  const warned = context.mock.method(console, "error", () => {});
  const printed = context.mock.method(console, "log", () => {});
  const count = countLongKeys(context);
  const args = ["list", "-o", "json", "--timeout", "60000", "-e", endpoints.join()];
  await evidenceCommand().parseAsync(args, { from: "user" });
  assert.equal(count(), 0);
  const { caught } = JSON.parse(printed.mock.calls[0]!.arguments[0]);
  assert.partialDeepStrictEqual(caught, [
    { evidence: `${"78".repeat(LONG.length)}31`, confirmed: true },
    { confirmed: false },
  ]);
  assert.equal(warned.mock.callCount(), 1);
});
