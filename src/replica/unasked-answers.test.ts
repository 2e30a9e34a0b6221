/** What liars that give no votes can add to the time in which a member catches up, and what a slow link does. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Core } from "../consensus/core.ts";
import { decodeMessage, type Message } from "../consensus/messages.ts";
import { DEFAULT_OPTIONS } from "../consensus/options.ts";
import { put, TestCluster } from "./testing/cluster.ts";

const WAIT_MS = DEFAULT_OPTIONS.resendIntervalMs;
/** Runs are cut to so many decisions, as large ones would be. */
const RUN_COUNT = 4;
const RUNS = 30;

/** The late member has asked `asked`. `give` has somebody send it so many true decisions from there on. */
type Answers = (
  asked: number,
  give: (from: number, afterMs: number, count?: number) => void,
  nowMs: number,
) => void;

/** The time until the last member has all that it missed. */
function catchUp(n: number, answers: Answers): number {
  const late = n - 1;
  const cluster = new TestCluster(n, { heldBodiesSizeBytes: 1 << 20 });
  const { history } = cluster.nodes[0]!.replica.seat as Core;
  cluster.run(50);
  cluster.kill(late);
  while (history.last < RUNS * RUN_COUNT) {
    cluster.submit(0, put("key", "value"));
    cluster.run(6);
  }
  const runOf = (first: number, count: number): Message => {
    const last = Math.min(first + count - 1, history.last);
    const kept = Array.from({ length: last - first + 1 }, (_, i) => history.get(first + i)!);
    const instances = kept.map(({ encodedValue, bodies }) => ({ value: encodedValue, bundles: bodies! }));
    return { type: "decisions", first, instances, links: [], certificate: history.certify(last)! };
  };
  const held: { readonly from: number; readonly atMs: number; readonly run: Message }[] = [];
  cluster.alter = (sender, to, bytes) => {
    const message = decodeMessage(bytes);
    if (sender !== late || message.type !== "decisionsRequest") return undefined;
    const give = (from: number, afterMs: number, count = RUN_COUNT) =>
      held.push({ from, atMs: cluster.now + afterMs, run: runOf(message.from, count) });
    answers(to, give, cluster.now);
    return [];
  };
  cluster.start(late);
  const fromMs = cluster.now;
  while (cluster.nodes[late]!.replica.lastDecided < RUNS * RUN_COUNT && cluster.now - fromMs < 100_000) {
    cluster.run(1);
    for (const { from, atMs, run } of held) if (atMs === cluster.now) cluster.send(from, late, run);
  }
  return cluster.now - fromMs;
}

const CORRECT_MS = 30;
/** Made anew for each test; the liars are the members from 1 to f. */
const LIES: Record<string, (f: number) => Answers> = {
  "are silent": () => () => {},
  "give one decision at once": (f) => (asked, give) => {
    if (isLiar(asked, f)) give(asked, 0, 1);
  },
  "answer just in time": (f) => (asked, give) => {
    if (isLiar(asked, f)) give(asked, WAIT_MS - 20);
  },
  "answer ever later": (f) => {
    let lastMs = 0;
    return (asked, give) => {
      lastMs = isLiar(asked, f) ? Math.min(Math.max(WAIT_MS, 2 * lastMs), 2_000) - 20 : 0;
      if (isLiar(asked, f)) give(asked, lastMs);
    };
  },
  "send unasked what a correct member is about to": (f) => (asked, give) =>
    give(isLiar(asked, f) ? asked : 1, isLiar(asked, f) ? 3 * CORRECT_MS : CORRECT_MS - 1),
};

function isLiar(member: number, f: number): boolean {
  return member >= 1 && member <= f;
}

for (const f of [1, 3]) {
  for (const [what, make] of Object.entries(LIES)) {
    test(`liars that ${what} cost half as much time again, and a wait each (f = ${f})`, () => {
      const lie = make(f);
      const ms = catchUp(3 * f + 1, (asked, give, nowMs) => {
        lie(asked, give, nowMs);
        if (!isLiar(asked, f)) give(asked, CORRECT_MS);
      });
      assert.ok(ms <= 1.5 * RUNS * (CORRECT_MS + 1) + f * WAIT_MS, `${ms} ms`);
    });
  }
}

test("a time in which all answers were lost is not taken for a slow link", () => {
  // Each member is the first to be asked afterwards.
  for (const lostMs of [3_000, 3_200, 3_400]) {
    let healsAtMs = 0;
    let hasLied = false;
    const ms = catchUp(4, (asked, give, nowMs) => {
      healsAtMs ||= nowMs + lostMs;
      if (asked === 1 || nowMs < healsAtMs) return;
      give(asked, CORRECT_MS);
      // The liar seems slow, too, by a late answer to its first question.
      if (!hasLied) give(1, CORRECT_MS);
      hasLied = true;
    });
    assert.ok(ms - lostMs < 2_500, `${ms} ms`);
  }
});

// Until the wait has grown runs are sent twice, and hold the next ones up.
for (const [runMs, sentMax] of [
  [300, 1.5 * RUNS],
  [650, 1.5 * RUNS],
  [1_000, 2 * RUNS],
] as const) {
  for (const hasLiar of [false, true]) {
    const beside = hasLiar ? ", though a liar answers at once" : "";
    test(`the wait grows on a link that takes ${runMs} ms for a run${beside}`, () => {
      let freeAtMs = 0;
      let sent = 0;
      const ms = catchUp(4, (asked, give, nowMs) => {
        if (hasLiar && asked === 1) return give(asked, 150, 1);
        sent++;
        freeAtMs = Math.max(freeAtMs, nowMs) + runMs;
        give(asked, freeAtMs - nowMs);
      });
      assert.ok(sent <= sentMax, `${sent} runs were sent in ${ms} ms`);
    });
  }
}
