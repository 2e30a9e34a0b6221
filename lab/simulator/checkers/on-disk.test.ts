import assert from "node:assert/strict";
import { test } from "node:test";
import { encodeLogEntry, type LogEntry } from "../../../src/consensus/log-records.ts";
import { encodeMessage, type Message } from "../../../src/consensus/messages.ts";
import { wrap } from "../../../src/replica/envelope.ts";
import { OnDiskChecker } from "./on-disk.ts";

const [digest, signature] = [new Uint8Array(32), new Uint8Array(64)];
const VOTE = { cid: 5, regency: 1, digest };
const REPORT = { executedCid: 0, executionHash: digest };

const PROMISES: readonly (readonly [Message, LogEntry])[] = [
  [
    { type: "accept", ...VOTE, ...REPORT, signature },
    { type: "accept", ...VOTE, writes: [], body: undefined },
  ],
  [
    { type: "write", ...VOTE, logged: REPORT, signature },
    { type: "write", ...VOTE, body: undefined },
  ],
  [
    { type: "stop", regency: 2, decided: 4, mayNotVote: false, signature },
    { type: "stop", regency: 2 },
  ],
  [
    { type: "stopData", body: digest, signature },
    { type: "stopData", regency: 2, body: digest, signature },
  ],
];

/** Whether it is held against a member that it sends this in view 2, with one record of some view in its log. */
function isFound(message: Message, entry: LogEntry, viewId: number, isDurable: boolean): boolean {
  const record = wrap(viewId, encodeLogEntry(entry));
  const log = { firstSequence: 1, durableSequence: isDurable ? 1 : 0, read: () => record };
  let found = false;
  new OnDiskChecker(0, log, () => (found = true)).sent(2, encodeMessage(message));
  return found;
}

test("a promise needs its own record, on disk and of its view", () => {
  for (const [i, [message, entry]] of PROMISES.entries()) {
    assert.ok(!isFound(message, entry, 2, true), message.type);
    assert.ok(isFound(message, entry, 2, false), message.type);
    assert.ok(isFound(message, entry, 1, true), message.type);
    assert.ok(isFound(message, PROMISES.at(i - 1)![1], 2, true), message.type);
  }
});

test("a plain WRITE needs none", () => {
  assert.ok(!isFound({ type: "write", ...VOTE, logged: undefined, signature }, PROMISES[2]![1], 2, false));
});
