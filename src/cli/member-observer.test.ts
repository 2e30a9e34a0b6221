import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { CARD_ENDING, formatCard } from "../node/cards.ts";
import { createMasterKeys, memberOf } from "../node/deployment.ts";
import { memberCommand } from "./member.ts";
import { begin, changedTo, changing, folder, masters, run } from "./testing/lying-masters.ts";

test("no voter takes the place of a learner", async (context) => {
  const planned = { ...masters[0]!, name: "m6", peerPort: 10_006, clientPort: 11_006 };
  const card = memberOf(planned, await createMasterKeys("m6"), true);
  const answers = changedTo([...begin.members, { ...card, number: begin.nextNumber, isLearner: true }]);
  const args = ["replace", "m6", "m7=127.0.0.1", "--peer-port", "10007", "--client-port", "11007"];
  await assert.rejects(run(context, memberCommand(), args, answers), /m6 has no vote.*--observer/);
});

test("who adds an observer by its card is told that its config needs the role", async (context) => {
  const planned = { ...masters[0]!, name: "m6", peerPort: 10_006, clientPort: 11_006 };
  const card = memberOf(planned, await createMasterKeys("m6"), true);
  const file = join(folder, `m6${CARD_ENDING}`);
  writeFileSync(file, formatCard({ ...card, operatorPublicKey: begin.operators.publicKeys[0]! }));
  // The change is written where the command runs.
  const before = process.cwd();
  process.chdir(folder);
  context.after(() => process.chdir(before));
  const answers = changing();
  const said = await run(context, memberCommand(), ["add", file, "--observer"], answers, answers);
  assert.match(said, /m6 follows without a vote.*A card does not bring that line/s);
});
