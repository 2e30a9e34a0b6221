/** What members say of themselves, and the court makes of it; judge.test.ts has what they send. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Violation } from "../history.ts";
import type { FaultyMember } from "../options.ts";
import { Scheduler } from "../scheduler.ts";
import { Court } from "./court.ts";

/** What is reported when the pen of member 1 refuses to sign. */
function refusal(faulty: readonly FaultyMember[]): Violation[] {
  const found: Violation[] = [];
  const unused = () => assert.fail("nothing is sent");
  const world = {
    scheduler: new Scheduler(),
    viewOf: unused,
    makeJudge: unused,
    makeWitness: unused,
    positionOf: unused,
  };
  new Court(world, faulty, (violation) => found.push(violation)).traced(1, {
    kind: "refused",
    what: "a second WRITE",
  });
  return found;
}

test("a refusal of a correct member's pen fails the run, though nothing was sent that a judge could read", () => {
  const failed = [{ checker: "judge", message: "member 1 was about to sign a second WRITE" }];
  assert.deepEqual(refusal([]), failed);
  assert.deepEqual(refusal([{ member: 2, kind: "rot" }]), failed);
  assert.deepEqual(refusal([{ member: 1, kind: "clock", offsetMs: 1_000 }]), failed);
  assert.deepEqual(refusal([{ member: 1, kind: "rot" }]), []);
});
