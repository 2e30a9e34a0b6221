import assert from "node:assert/strict";
import { test } from "node:test";
import { delayOf, forecast, isStuck, type Situation, splitOf, type Target, worsen } from "./forecast.ts";

const [A, B, none] = ["A", "B", undefined];

/** Member 0 of four lies and leads; it is about to tell all the truth. */
function situation(values: readonly string[], views: readonly Partial<Target["view"]>[]): Situation {
  const targets = views.map((view, index) => ({
    member: index + 1,
    view: { proposal: none, complete: [], writes: [], accepts: [], ...view },
    isBehind: false,
    lie: { propose: A, write: A, accept: A },
  }));
  return { quorum: 3, f: 1, liars: [0], leader: 0, values, targets };
}

test("the ACCEPT that would complete a quorum goes to one member, and not to the others that are one short", () => {
  const accepted = { proposal: A, complete: [A], writes: [A, A, A], accepts: [none, A, A] };
  // Member 3 is down.
  const of = situation([A], [accepted, accepted]);
  worsen(of, splitOf, (_, step) => (step === "accept" ? [A, none] : []));
  assert.deepEqual(
    forecast(of).map(({ decided }) => decided.value),
    [none, A],
  );
  assert.deepEqual(
    of.targets.map(({ lie }) => lie.accept),
    [none, A],
  );
});

test("to split opinions two values are proposed", () => {
  const of = situation([A, B], [{}, {}, {}]);
  worsen(of, splitOf, () => [A, B, none]);
  assert.deepEqual(new Set(forecast(of).map(({ written }) => written.value)), new Set([A, B]));
});

test("a leader that wants to stay one leaves out those that have to ask for the value, not one that has it", () => {
  for (const holder of [0, 1, 2]) {
    const views = [0, 1, 2].map((index) => (index === holder ? { complete: [A] } : {}));
    const of = situation([A], views);
    const honest = delayOf(forecast(of));
    worsen(
      of,
      (outcomes) => (isStuck(outcomes) ? 0 : delayOf(outcomes)),
      () => [A, none],
    );
    assert.ok(!isStuck(forecast(of)) && delayOf(forecast(of)) > 10 * honest);
    assert.ok(of.targets.some(({ lie }, index) => index !== holder && lie.propose === none));
  }
});
