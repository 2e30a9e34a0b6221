import assert from "node:assert/strict";
import test from "node:test";
import { LeaseKeys } from "../../store/lease-keys.ts";
import { op } from "../../store/test-kit.ts";
import { Access } from "../auth/access.ts";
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
