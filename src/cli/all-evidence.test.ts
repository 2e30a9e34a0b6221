import assert from "node:assert/strict";
import { test } from "node:test";
import { toByteString } from "../base/bytes.ts";
import { EtcdClient } from "../client/etcd-client.ts";
import { encodeEvidence } from "../consensus/evidence.ts";
import { startGateway } from "../gateway/testing/fixture.ts";
import { allEvidence } from "./all-evidence.ts";

test("evidence that liars have padded beyond what one answer holds is all to be had", async (context) => {
  const { backend, port } = await startGateway(context);
  const client = new EtcdClient(`http://127.0.0.1:${port}`, {}, 30_000);
  context.after(() => client.close());
  for (let member = 0; member < 45; member++) {
    const signed = { statement: new Uint8Array(200 << 10).fill(member), signature: new Uint8Array(64) };
    const evidence = { member: 0, first: signed, second: signed };
    backend.convictions.push({ member: 0, offence: "write", what: "", atMs: 1, by: 0, evidence });
  }
  const { convictions } = await allEvidence(client);
  assert.equal(convictions.length, 45);
  for (const [i, { evidence }] of backend.convictions.entries())
    assert.ok(convictions[i]!.evidence === toByteString(encodeEvidence(evidence)), `conviction ${i}`);
});

test("a master that never hands out its evidence is not asked without end", async () => {
  const client = { call: async () => ({ convictions: [{ member: "m1" }] }) } as unknown as EtcdClient;
  await assert.rejects(allEvidence(client), /does not come to an end/);
});
