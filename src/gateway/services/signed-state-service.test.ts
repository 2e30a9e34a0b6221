import assert from "node:assert/strict";
import { test } from "node:test";
import { toByteString } from "../../base/bytes.ts";
import { encodeFrame } from "../../grpc/protobuf/message-type.ts";
import { encodeRequest } from "../../replica/state-requests.ts";
import { op } from "../../store/test-kit.ts";
import { kmmrRpcs } from "../messages/kmmr-api.ts";
import { startGateway } from "../testing/fixture.ts";
import type { ServiceContext } from "./context.ts";
import { signedStateMethods } from "./signed-state-service.ts";

const PREFIX_SIZE_BYTES = 5;

test("who asks for a few bytes of each of very many chunks has them read one at a time", async (context) => {
  const { backend } = await startGateway(context);
  const { store } = backend;
  const instance = 1;
  store.beginBatch(1);
  for (let i = 0; i < 6_400; i++) store.execute(op.put(`key${i}`, "value"));
  store.endBatch();
  store.captureCheckpoint(instance, new Uint8Array(0));
  while (store.work(10_000));
  assert.ok(store.keepCheckpoint(instance, new Uint8Array(1)));
  const parts = Array.from({ length: 90 }, (_, i) =>
    toByteString(encodeRequest({ type: "chunkPart", chunk: i + 1, offsetBytes: 100 })),
  );
  const { signedState } = kmmrRpcs;
  const method = signedStateMethods({
    access: { toAdminister: () => {} },
    backend,
  } as unknown as ServiceContext).find(({ path }) => path === signedState.path);
  assert.ok(method?.kind === "unary");
  const steps: (() => boolean)[] = [];
  const replies: Buffer[] = [];
  const call = {
    hold: () => {},
    inTurns: (step: () => boolean) => steps.push(step),
    reply: (frame: Buffer) => replies.push(Buffer.from(frame)),
  };
  const message = encodeFrame(signedState.request, { instance, parts }).subarray(PREFIX_SIZE_BYTES);
  method.handle(message, call as unknown as Parameters<typeof method.handle>[1]);
  let longest = 0;
  for (let isMore = true; isMore;) {
    const before = store.servingWork;
    isMore = steps[0]!();
    longest = Math.max(longest, store.servingWork - before);
  }
  assert.equal(replies.length, 1);
  assert.ok(store.servingWork > 50 * 64);
  assert.ok(longest < store.servingWork / 50, `${longest} of ${store.servingWork}`);
});
