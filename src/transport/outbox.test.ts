import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as fc from "fast-check";
import { QUEUE_SIZE_BYTES_MAX } from "../base/limits.ts";
import { Outbox } from "./outbox.ts";

describe("outbox", () => {
  it("keeps order, stays within its bound, and drops the oldest only", async () => {
    const steps = fc.array(fc.oneof(fc.nat({ max: 60 }), fc.constant("take" as const)), { maxLength: 200 });
    await fc.assert(
      fc.property(steps, fc.integer({ min: 1, max: 100 }), (script, takeBytes) => {
        const outbox = new Outbox(200);
        let next = 0;
        let model: { id: number; size: number }[] = [];
        let dropped = 0;
        for (const step of script) {
          if (step === "take") {
            const { messages, sizeBytes } = outbox.take(takeBytes);
            assert.ok(messages.length > 0 || model.length === 0);
            assert.ok(sizeBytes <= takeBytes || messages.length === 1);
            for (const message of messages) assert.equal(message.length, model.shift()!.size);
          } else {
            const id = next++;
            outbox.push(new Uint8Array(step));
            model.push({ id, size: step });
            while (model.length > 1 && model.reduce((sum, item) => sum + item.size + 4, 0) > 200) {
              model = model.slice(1);
              dropped++;
            }
          }
          assert.equal(
            outbox.sizeBytes,
            model.reduce((sum, item) => sum + item.size + 4, 0),
          );
          assert.equal(outbox.isEmpty, model.length === 0);
          assert.equal(outbox.dropped, dropped);
        }
      }),
    );
  });

  it("keeps no more of the smallest messages than its bound has room for in the heap", () => {
    const outbox = new Outbox(QUEUE_SIZE_BYTES_MAX.bulk);
    // An empty reply to a request for a state. As an array of its own it takes 250 bytes.
    const message = new Uint8Array(18);
    let count = 0;
    for (; outbox.dropped === 0; count++) outbox.push(message);
    assert.ok(250 * count < QUEUE_SIZE_BYTES_MAX.bulk, `${count} messages wait`);
  });
});
