/** Checkpoints follow each other while one correct member alone hands them out, and a liar sits on what it is asked for. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage, encodeMessage, type Message } from "../consensus/messages.ts";
import { TestCluster } from "./testing/cluster.ts";
import { overwriteKeys } from "./testing/writes.ts";

const [LIAR, HOLDER, VICTIM] = [0, 1, 3];

for (const [checkpointInstances, answerMs] of [
  [16, 20],
  [48, 60],
  [96, 200],
] as const) {
  // So it is the holder that seems slow.
  for (const deniesFirst of [false, true]) {
    const liar = deniesFirst ? "denies having it, and then is silent" : "is silent";
    test(`a state comes from its one holder, who takes ${answerMs} ms, beside a liar that ${liar}`, (context) => {
      const cluster = new TestCluster(4, { checkpointInstances });
      cluster.run(50);
      cluster.kill(VICTIM);
      overwriteKeys(cluster, 6 * checkpointInstances, 20);
      const held: { readonly untilMs: number; readonly message: Message }[] = [];
      let deniedCid = 0;
      cluster.alter = (from, _to, bytes) => {
        const message = decodeMessage(bytes);
        if (message.type !== "stateReply" || message.cid === 0) return undefined;
        if (from === HOLDER) held.push({ untilMs: cluster.now + answerMs, message });
        if (from === HOLDER || (from === LIAR && (!deniesFirst || deniedCid === message.cid))) return [];
        if (from === LIAR) deniedCid = message.cid;
        return [encodeMessage({ ...message, reply: new Uint8Array(0) })];
      };
      cluster.start(VICTIM);
      const { replica } = cluster.nodes[VICTIM]!;
      let writes = 0;
      for (; !replica.serving; writes++) {
        assert.ok(writes < 40 * checkpointInstances, "no state after 40 checkpoints");
        overwriteKeys(cluster, 1, 20);
        while (held.length > 0 && held[0]!.untilMs <= cluster.now)
          cluster.send(HOLDER, VICTIM, held.shift()!.message);
      }
      context.diagnostic(`after ${Math.floor(writes / checkpointInstances)} checkpoints`);
    });
  }
}
