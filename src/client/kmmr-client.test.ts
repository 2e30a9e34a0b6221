/** The library over the doors of four masters, each with a store of its own: so each can be made to say something else. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { type Fixture, startGateway } from "../gateway/testing/fixture.ts";
import type { PutRequest } from "../store/types.ts";
import { KmmrClient } from "./kmmr-client.ts";
import { RequestError } from "./request-error.ts";

async function start(context: TestContext): Promise<{ masters: Fixture[]; client: KmmrClient }> {
  const masters = await Promise.all(Array.from({ length: 4 }, () => startGateway(context)));
  const client = new KmmrClient({ masters: masters.map(({ port }) => `http://127.0.0.1:${port}`) });
  context.after(() => client.close());
  return { masters, client };
}

/** Changes what one master alone has. */
function putAt({ backend }: Fixture, key: string, value: string): Promise<unknown> {
  const flags = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
  const put: PutRequest = { key, value: Buffer.from(value), ...flags };
  return new Promise((resolve) => backend.submit({ type: "put", put }, resolve));
}

test("keys are written, read and deleted, on a condition or not", async (context) => {
  const { client } = await start(context);
  assert.equal(await client.get("schlüssel"), undefined);
  assert.equal(await client.put("schlüssel", "wert ü"), 2);
  const found = await client.get("schlüssel");
  assert.equal(found?.value.toString(), "wert ü");
  assert.equal(found.revision, 2);
  assert.equal(await client.put("schlüssel", "late", { ifRevision: 0 }), undefined);
  assert.equal(await client.put("schlüssel", Buffer.of(0, 255), { ifRevision: 2 }), 3);
  assert.deepEqual((await client.get("schlüssel"))?.value, Buffer.of(0, 255));
  assert.equal(await client.delete("schlüssel", { ifRevision: 2 }), false);
  assert.equal(await client.delete("schlüssel"), true);
  assert.equal(await client.delete("schlüssel"), false);
});

test("what one master says otherwise is not believed, whichever it is, and one that is gone is not needed", async (context) => {
  const { client, masters } = await start(context);
  await client.put("key", "true");
  for (const master of masters) {
    await putAt(master, "key", "false");
    for (const other of masters) if (other !== master) await putAt(other, "key", "true");
    assert.equal((await client.get("key"))?.value.toString(), "true");
    await putAt(master, "key", "true");
    for (const other of masters) if (other !== master) await putAt(other, "key", "true");
  }
  await masters[2]!.gateway.close();
  assert.equal((await client.get("key"))?.value.toString(), "true");
});

test("where no two say the same nobody is believed", async (context) => {
  const { client, masters } = await start(context);
  for (const [place, master] of masters.entries()) await putAt(master, "key", `value ${place}`);
  await assert.rejects(client.get("key"), (error: RequestError) => {
    assert.ok(error instanceof RequestError);
    assert.equal(error.message, "not answered alike by 2 of 4 masters");
    return error.mayBeDone;
  });
});

test("a request that all refuse is not done, and says why", async (context) => {
  const { client } = await start(context);
  await assert.rejects(client.put("", "value"), (error: RequestError) => {
    assert.equal(error.message, "etcdserver: key is not provided");
    return !error.mayBeDone;
  });
});

test("a master whose answer is gone is not asked for it again, which would hold back all other requests", async (context) => {
  const { client, masters } = await start(context);
  for (const { backend } of masters) backend.failWith = "answerGone";
  await assert.rejects(client.delete("key"), { mayBeDone: true, message: /its answer is not kept here/ });
  for (const { backend } of masters) assert.equal(backend.broadcasts.length, 1);
  // A read is asked for under three names.
  await assert.rejects(client.get("key"), { mayBeDone: true, message: /its answer is not kept here/ });
  for (const { backend } of masters) assert.equal(backend.broadcasts.length, 1 + 3);
});

test("masters are not named so that one of them alone is believed by mistake", () => {
  const masters = [1, 2, 3, 4].map((number) => `https://10.0.0.${number}:2379`);
  assert.throws(() => new KmmrClient({ masters: masters.slice(1) }), /four at least/);
  assert.throws(() => new KmmrClient({ masters: [...masters, masters[0]!] }), /named twice/);
  for (const faults of [-1, 0.5, 4]) assert.throws(() => new KmmrClient({ masters, faults }), /whole number/);
  new KmmrClient({ masters: masters.slice(1), faults: 1 }).close();
});
