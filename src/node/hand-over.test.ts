import assert from "node:assert/strict";
import { test } from "node:test";
import type { Succession } from "../replica/succession.ts";
import { handOver } from "./hand-over.ts";

test("a leader that hands over waits until another one leads, and not for ever", async () => {
  const replica = { isLeading: true, regency: 1, leader: 0 };
  const succession = { replica } as Pick<Succession, "replica">;
  await handOver(succession, () => {});
  await handOver(succession, () => setImmediate(() => Object.assign(replica, { regency: 2, leader: 1 })));
  assert.equal(replica.leader, 1);
});
