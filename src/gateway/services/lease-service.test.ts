import assert from "node:assert/strict";
import test from "node:test";
import { Metadata } from "@grpc/grpc-js";
import { LeaseKeys } from "../../store/lease-keys.ts";
import { op } from "../../store/test-kit.ts";
import { Access } from "../auth/access.ts";
import { Conversation } from "../testing/client.ts";
import { LEASE, startGateway } from "../testing/fixture.ts";

test("the keys of a large lease are touched only when they are asked for, and then in parts", async (context) => {
  const { client, backend } = await startGateway(context);
  const keys = Array.from({ length: 5_000 }, (_, i) => `k${i}`);
  backend.execute(op.grant(7n, 100), ...keys.map((key) => op.put(key, "", { lease: 7n })));
  const { mock: walks } = context.mock.method(LeaseKeys.prototype, "values");
  const { mock: checks } = context.mock.method(Access.prototype, "toReadKeys");
  const largestPart = () => Math.max(...checks.calls.map((call) => [...call.arguments[1]].length));
  assert.equal((await client.unary(`${LEASE}/LeaseTimeToLive`, { ID: 7 })).grantedTTL, "100");
  assert.equal(walks.callCount(), 0);

  const answer = await client.unary(`${LEASE}/LeaseTimeToLive`, { ID: 7, keys: true });
  assert.deepEqual([answer.grantedTTL, answer.keys.toSorted()], ["100", keys.toSorted()]);
  assert.equal(largestPart(), 1_024);
});

test("a renewal that is answered late promises no more time than the lease has", async (context) => {
  const { client, backend } = await startGateway(context);
  const now = performance.now.bind(performance);
  context.mock.method(performance, "now", () => now() + backend.clockAheadMs);
  /** So long it waits to be ordered, and then until this master has executed it. */
  const renew = async (ttlSeconds: number, beforeMs: number, behindMs: number, meanwhile = () => {}) => {
    backend.execute(op.revoke(7n), op.grant(7n, ttlSeconds));
    const submit: typeof backend.submit = (operation, done) => {
      assert.ok(operation.type === "leaseKeepAlive");
      backend.clockAheadMs += beforeMs;
      const [result] = backend.execute(operation);
      backend.clockAheadMs += behindMs;
      meanwhile();
      queueMicrotask(() => done(result!));
    };
    const { mock } = context.mock.method(backend, "submit", submit);
    const stream = client.stream(`${LEASE}/LeaseKeepAlive`);
    stream.write({ ID: 7 });
    try {
      return Number((await new Conversation(stream).next()).TTL ?? 0);
    } finally {
      mock.restore();
      stream.end();
    }
  };
  assert.equal(await renew(10, 0, 0), 10);
  assert.equal(await renew(10, 6_000, 0), 10);
  assert.equal(await renew(10, 0, 5_600), 4);
  assert.equal(await renew(5, 0, 6_000, () => backend.execute()), 0);
  // After an outage it may get its whole time again.
  await assert.rejects(renew(5, 0, 6_000), { code: 14 });
});

test("a renewal whose answer waits behind that of another lease promises only the time that is left", async (context) => {
  const { client, backend } = await startGateway(context);
  const now = performance.now.bind(performance);
  context.mock.method(performance, "now", () => now() + backend.clockAheadMs);
  backend.execute(op.grant(1n, 60), op.grant(2n, 10));
  let answerFirst: (() => void) | undefined;
  const submit: typeof backend.submit = (operation, done) => {
    assert.ok(operation.type === "leaseKeepAlive");
    const answer = () => done(backend.execute(operation)[0]!);
    if (answerFirst === undefined) answerFirst = answer;
    else {
      answer();
      backend.clockAheadMs += 6_000;
      queueMicrotask(answerFirst);
    }
  };
  context.mock.method(backend, "submit", submit);
  const stream = client.stream(`${LEASE}/LeaseKeepAlive`);
  const answers = new Conversation(stream);
  for (const ID of [1, 2]) stream.write({ ID });
  assert.deepEqual([(await answers.next()).TTL, (await answers.next()).TTL], ["60", "4"]);
  stream.end();
});

test("renewals whose answers wait behind another one count as their client's requests, until the stream ends", async (context) => {
  const { client, backend } = await startGateway(context, { limits: { pendingRequestsPerClientMax: 4 } });
  backend.execute(op.grant(1n, 60));
  let count = 0;
  const submit: typeof backend.submit = (operation, done) => {
    assert.ok(operation.type === "leaseKeepAlive");
    // The first one is never answered.
    if (count++ > 0) done(backend.execute(operation)[0]!);
  };
  context.mock.method(backend, "submit", submit);
  const renew = (times: number) => {
    const stream = client.stream(`${LEASE}/LeaseKeepAlive`);
    for (let i = 0; i < times; i++) stream.write({ ID: 1 });
    stream.end();
    return new Conversation(stream).next();
  };
  await assert.rejects(renew(5), { details: "etcdserver: too many requests" });
  assert.equal((await renew(1)).TTL, "60");
});

test("a lease whose grant is answered late has its whole time from the answer on", async (context) => {
  const { client, backend } = await startGateway(context);
  const now = performance.now.bind(performance);
  context.mock.method(performance, "now", () => now() + backend.clockAheadMs);
  const submit: typeof backend.submit = (operation, done) => {
    const asked = operation.type === "broadcast" ? operation.operation : operation;
    if (asked.type === "leaseKeepAlive" && (asked !== operation || asked.id === 10n))
      return done("otherTime");
    const [result] = backend.execute(asked);
    if (asked.type === "leaseGrant") backend.clockAheadMs += 5_000;
    backend.execute(op.revoke(8n));
    queueMicrotask(() => done(result!));
  };
  context.mock.method(backend, "submit", submit);
  assert.equal((await client.unary(`${LEASE}/LeaseGrant`, { ID: 7, TTL: 8 })).TTL, "8");
  assert.ok(backend.store.leaseTimeToLive(7n)!.expiresAtMs - backend.nowMs() > 7_000);
  await assert.rejects(client.unary(`${LEASE}/LeaseGrant`, { ID: 8, TTL: 3 }), { code: 14 });
  const named = new Metadata();
  named.set("kmmr-request", `${"0".repeat(32)}.1.${Date.now()}`);
  assert.equal((await client.unary(`${LEASE}/LeaseGrant`, { ID: 9, TTL: 8 }, { metadata: named })).TTL, "8");
  await assert.rejects(client.unary(`${LEASE}/LeaseGrant`, { ID: 10, TTL: 8 }), { details: /timed out/ });
});
