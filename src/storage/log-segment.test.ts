import assert from "node:assert/strict";
import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { SEGMENT_SIZE_BYTES } from "../base/limits.ts";
import { openLog } from "./log.ts";

test("a log that is opened and read leaves no segment in memory, and its records stay good", async () => {
  using folder = mkdtempDisposableSync(join(tmpdir(), "kmmr-segment-"));
  const open = () => openLog(folder.path, { owner: Uint8Array.of(1), onFailure: assert.ifError });
  const written = [Uint8Array.of(1, 2, 3), Uint8Array.of(4)];
  const first = open().log;
  for (const record of written) first.append(record);
  await first.close();

  const heldBytes = () => process.memoryUsage().arrayBuffers;
  const { log, recovery } = open();
  const beforeBytes = heldBytes();
  // Given up halfway, and to its end. Each is looked at before V8 would collect for it.
  const [earliest] = recovery.records;
  const afterOneBytes = heldBytes();
  const records = Array.from(recovery.records, ({ record }) => record);
  assert.ok(Math.max(afterOneBytes, heldBytes()) - beforeBytes < SEGMENT_SIZE_BYTES / 2);
  assert.deepEqual([earliest!.record, ...records], [written[0], ...written]);
  await log.close();
});
