/** What members say of themselves, and the court makes of it; judge.test.ts has what they send. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TraceEvent } from "../../../src/replica/contract.ts";
import type { Violation } from "../history.ts";
import type { FaultyMember } from "../options.ts";
import { Scheduler } from "../scheduler.ts";
import { Court } from "./court.ts";

function opened(faulty: readonly FaultyMember[], found: Violation[] = []): Court {
  const unused = () => assert.fail("nothing is sent");
  const world = {
    scheduler: new Scheduler(),
    viewOf: unused,
    makeJudge: unused,
    makeWitness: unused,
    positionOf: unused,
  };
  return new Court(world, faulty, (violation) => found.push(violation));
}

/** What is reported of a run in which member 1 says this. */
function judged(faulty: readonly FaultyMember[], ...events: TraceEvent[]): Violation[] {
  const found: Violation[] = [];
  const court = opened(faulty, found);
  for (const event of events) court.traced(1, event);
  court.close([{ member: 1 }]);
  return found;
}

test("a refusal of a correct member's pen fails the run, though nothing was sent that a judge could read", () => {
  const refusal = (faulty: FaultyMember[]) => judged(faulty, { kind: "refused", what: "a second WRITE" });
  const failed = [{ checker: "judge", message: "member 1 was about to sign a second WRITE" }];
  assert.deepEqual(refusal([]), failed);
  assert.deepEqual(refusal([{ member: 2, kind: "rot" }]), failed);
  assert.deepEqual(refusal([{ member: 1, kind: "clock", offsetMs: 1_000 }]), failed);
  assert.deepEqual(refusal([{ member: 1, kind: "rot" }]), []);
});

test("a proof that was logged before its rules has to convict once those are in force", () => {
  const under = (rules: number) =>
    judged([], { kind: "proofLogged", member: 2, rules: 7 }, { kind: "settings", version: 1, rules });
  assert.deepEqual(under(6), []);
  assert.deepEqual(under(7), [
    { checker: "court", message: "member 1 has logged a proof against 2, which is not convicted" },
  ]);
});

test("it is told why a proof has convicted nobody", () => {
  const court = opened([]);
  court.traced(1, { kind: "proofLogged", member: 2, rules: 7 });
  court.traced(1, { kind: "misbehaviour", fault: "contradiction", member: 3, what: "two WRITEs", proof: [] });
  court.restarted(1);
  assert.deepEqual(
    [0, 2, 3].map((member) => court.escapeOf(member)),
    [undefined, "rules were held back", "the holder restarted"],
  );
});
