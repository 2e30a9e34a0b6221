import assert from "node:assert/strict";
import { test } from "node:test";
import type { ClientRecord, Violation } from "../history.ts";
import { checkPace, measurePace, type PaceLimits } from "./pace.ts";

const WINDOW = { calmFromMs: 0, attackFromMs: 1_000, toMs: 11_000 };
const LIMITS: PaceLimits = {
  onceMs: 3_000,
  againMs: 500,
  rateShare: 0.8,
  memberRateShare: 0.5,
  medianFactor: 2,
  leaderChanges: 1,
  logSizeBytes: 1_000,
};

/** Writes of one member that take 10 ms each, one after the other, but for those that `left` leaves out. */
function writes(member: number, left: (atMs: number) => boolean = () => false): ClientRecord[] {
  return Array.from({ length: 1_100 }, (_, i) => i * 10)
    .filter((atMs) => !left(atMs))
    .map((invokedMs) => ({
      client: member,
      member,
      request: { type: "write", operation: { type: "noop" } },
      invokedMs,
      returnedMs: invokedMs + 9,
      outcome: { type: "written", result: { type: "noop", revision: 1 } },
      trusted: true,
    }));
}

function judge(records: readonly ClientRecord[], leaderChanges = 0, logSizeBytes = 0): string {
  const found: Violation[] = [];
  const wear = { leaderChanges, logSizeBytes };
  checkPace(measurePace(records, WINDOW), wear, LIMITS, (violation) => found.push(violation));
  return found.map(({ message }) => message).join();
}

test("an attack that nobody notices, or that costs one silence of the length borne", () => {
  assert.equal(judge([...writes(0), ...writes(1)]), "");
  const away = (atMs: number) => atMs > 1_500 && atMs < 3_900;
  assert.equal(judge([...writes(0, away), ...writes(1, away)], 1), "");
});

test("a silence that is too long, a second one, too many leaders", () => {
  assert.match(judge(writes(0, (atMs) => atMs > 1_500 && atMs < 4_900)), /^no write for 34\d\d ms/);
  const twice = (atMs: number) => (atMs > 1_500 && atMs < 3_500) || (atMs > 6_000 && atMs < 6_700);
  assert.match(judge(writes(0, twice)), /^again none for 7\d\d ms/);
  assert.match(judge(writes(0), 2), /^2 leader changes/);
  assert.match(judge(writes(0), 0, 1_001), /^a log of 1001 bytes/);
});

test("writes that become fewer, of all clients or of those of one member", () => {
  const thinned = (atMs: number) => atMs > 1_000 && atMs % 30 !== 0;
  assert.match(judge([...writes(0, thinned), ...writes(1, thinned)]), /^33 % of the calm rate/);
  assert.match(
    judge([...writes(0), ...writes(1), ...writes(2, thinned), ...writes(3)]),
    /^clients of one correct member keep 33 %/,
  );
});

/** One more write of member 1, beside those that go on. */
function waiting(invokedMs: number, forMs: number): ClientRecord {
  return { ...writes(1)[0]!, invokedMs, returnedMs: invokedMs + forMs };
}

test("a write that waits while all others are served: too long, or at a second time", () => {
  const served = [...writes(0), ...writes(1)];
  assert.equal(judge([...served, waiting(1_500, 2_900), waiting(1_600, 2_850), waiting(6_000, 490)]), "");
  assert.match(judge([...served, waiting(1_500, 3_100)]), /^a write waits for 3100 ms/);
  assert.match(judge([...served, waiting(1_500, 2_900), waiting(6_000, 510)]), /^again one waits for 510 ms/);
  assert.equal(measurePace([...served, waiting(1_500, 3_100)], { ...WINDOW, away: 1 }).longestWaitMs, 9);
});

test("as many writes as before, each of which takes longer", () => {
  const taking = (ms: number) =>
    writes(0).map((one) => (one.invokedMs < 1_000 ? one : { ...one, returnedMs: one.invokedMs + ms }));
  assert.equal(judge(taking(18)), "");
  assert.match(judge(taking(19)), /^writes take 2.1 times as long as in calm/);
});

test("what clients of Byzantine members are told does not count, nor what died with its process", () => {
  const liar = writes(3, (atMs) => atMs > 1_000).map((record) => ({ ...record, trusted: false }));
  assert.equal(judge([...writes(0), ...liar]), "");
  const [last] = writes(1).slice(-1);
  const lost: ClientRecord = {
    ...last!,
    invokedMs: 1_200,
    returnedMs: Number.POSITIVE_INFINITY,
    outcome: undefined,
  };
  assert.ok(measurePace([...writes(0), lost], WINDOW).longestWaitMs > 9_000);
  assert.ok(measurePace([...writes(0), { ...lost, orphaned: true }], WINDOW).longestWaitMs < 10);
});

test("a write that fails waits for ever, but at a member that returns: there until it is told", () => {
  const waitMs = (member: number) => {
    const failed = {
      invokedMs: 2_000,
      returnedMs: Number.POSITIVE_INFINITY,
      failedMs: 2_600,
      outcome: undefined,
    };
    const records = [...writes(0), ...writes(1), { ...writes(member)[0]!, ...failed }];
    return measurePace(records, { ...WINDOW, returning: 1 }).longestWaitMs;
  };
  assert.deepEqual([waitMs(0), waitMs(1)], [9_000, 600]);
});
