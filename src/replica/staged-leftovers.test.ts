/** What has come for a transfer that is given up does not stay for ever. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { toByteString } from "../base/bytes.ts";
import { decodeMessage } from "../consensus/messages.ts";
import { Table } from "../store/engine.ts";
import { op } from "../store/test-kit.ts";
import { decodeCertified } from "./checkpoint-proof.ts";
import { decodeRequest } from "./state-requests.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { transfers } from "./testing/transfers.ts";
import { overwriteKeys } from "./testing/writes.ts";

const LIAR = 0;
const VICTIM = 3;
const ROUNDS = 2;

test("chunks of transfers that were given up leave the disk once the member has caught up", () => {
  const cluster = new TestCluster(4, { checkpointInstances: 4, keptCheckpoints: 8 });
  const node = (member: number) => cluster.nodes[member]!;
  const sizeOf = (member: number) => node(member).engine.sizeBytes().inUse;
  cluster.run(50);
  overwriteKeys(cluster, 5);
  for (let round = 1; round <= ROUNDS; round++) {
    // Only the liar reaches the victim. It shows its checkpoint and no decisions, and hands out all but the oldest chunk.
    const first = Math.floor(node(1).replica.store.revision / 64);
    cluster.drop = (from, to, bytes) => {
      if (to !== VICTIM) return false;
      const message = decodeMessage(bytes);
      if (from !== LIAR || message.type !== "stateReply")
        return from !== LIAR || message.type !== "checkpointCertificate";
      const request = decodeRequest(message.request);
      return request?.type === "chunkPart" && request.chunk === first;
    };
    for (let i = 0; i < 12; i++) {
      for (let j = 0; j < 40; j++) cluster.submit(1, put(`secret${j}`, `PASSWORD-${round}`.padEnd(500)));
      cluster.run(10);
    }
    const begun = transfers(cluster, "start", VICTIM);
    for (let i = 0; transfers(cluster, "start", VICTIM) === begun; i++) {
      assert.ok(i < 900, "a transfer begins");
      cluster.send(LIAR, VICTIM, { type: "checkpointCertificate", ...offerOf(cluster) });
      cluster.run(100);
    }
    cluster.run(100);
    // The links are back, and decisions are quicker than the rest.
    cluster.drop = (_, to, bytes) => to === VICTIM && decodeMessage(bytes).type === "stateReply";
    overwriteKeys(cluster, 2);
    cluster.run(2_000);
    cluster.drop = () => false;
    assert.equal(transfers(cluster, "done", VICTIM), 0);
    cluster.submit(1, op.delete("secret", "secreu"));
    overwriteKeys(cluster, 2);
    cluster.submit(1, op.compact(node(1).replica.store.revision));
    overwriteKeys(cluster, 12);
    cluster.run(500);
    assert.equal(node(VICTIM).replica.lastExecuted, node(1).replica.lastExecuted);
    assert.ok(sizeOf(VICTIM) < 2 * sizeOf(1), `${sizeOf(VICTIM)} bytes, at another master ${sizeOf(1)}`);
  }
  const rows = node(VICTIM).engine.range(Table.meta, new Uint8Array(0), Uint8Array.of(255), 1e6);
  const withSecrets = rows.filter(({ value }) => toByteString(value).includes("PASSWORD"));
  assert.equal(withSecrets.length, 0, "rows with values that were deleted and compacted");
});

function offerOf(cluster: TestCluster) {
  return decodeCertified(cluster.nodes[LIAR]!.replica.store.checkpoint()!.proof)!;
}
