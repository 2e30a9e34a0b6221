import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { handOver } from "../../clusters/leader.ts";
import { temporaryFolder } from "../../clusters/processes.ts";
import { Stage } from "./stage.ts";

const skip = process.platform !== "linux" && "the stage needs Linux";

test("a test that waits for a leader gets one of its members, also when the turn comes to a master that stands for none", {
  skip,
}, async (context) => {
  const stage = new Stage(join(temporaryFolder(), "masters"));
  context.after(() => stage.end());
  const urls = (await stage.begin({ size: 3, quotaBytes: 0, settings: {} })).map(
    ({ address }) => `http://${address}`,
  );
  const first = await stage.leader([0, 1, 2]);
  if (first !== 2) await handOver(urls[first]!, urls[2]!, undefined);
  assert.equal(await stage.leader([2]), 0);

  await stage.stop(2);

  assert.ok([0, 1].includes(await stage.leader([0, 1, 2])));
});
