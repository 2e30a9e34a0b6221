import assert from "node:assert/strict";
import { test } from "node:test";
import { createMasterKeys, memberOf } from "../node/deployment.ts";
import { memberCommand } from "./member.ts";
import { begin, changedTo, masters, run } from "./testing/lying-masters.ts";

test("no voter takes the place of a learner", async (context) => {
  const planned = { ...masters[0]!, name: "m6", peerPort: 10_006, clientPort: 11_006 };
  const card = memberOf(planned, await createMasterKeys("m6"), true);
  const answers = changedTo([...begin.members, { ...card, number: begin.nextNumber, isLearner: true }]);
  const args = ["replace", "m6", "m7=127.0.0.1", "--peer-port", "10007", "--client-port", "11007"];
  await assert.rejects(run(context, memberCommand(), args, answers), /m6 has no vote.*--observer/);
});
