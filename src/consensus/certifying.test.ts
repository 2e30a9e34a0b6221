import assert from "node:assert/strict";
import { test } from "node:test";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { decodeMessage } from "./messages.ts";

const LIAR = 3;

test("a liar that asks for each certifying DECIDED first does not keep it from the others", () => {
  const cluster = new TestCluster(4, { certifyInstances: 32, resendIntervalMs: 600, fastWaitMs: 60 });
  cluster.run(200);
  const due: { to: number; cid: number }[] = [];
  cluster.alter = (from, to, bytes) => {
    const message = from === LIAR ? decodeMessage(bytes.slice()) : undefined;
    if (message?.type === "write" && message.cid % 32 === 0) due.push({ to, cid: message.cid });
    return message?.type === "decided" || message?.type === "acceptRequest" ? [] : undefined;
  };
  let asked = 0;
  for (let i = 0; i < 200; i++) {
    const id = cluster.submit(0, put("k", "v"));
    for (let ms = 0; !cluster.results.has(id); ms++) {
      assert.ok(ms < 10, `write ${i} waits`);
      cluster.run(1);
      asked += due.length;
      for (const { to, cid } of due.splice(0)) cluster.send(LIAR, to, { type: "acceptRequest", cid });
    }
  }
  assert.ok(asked >= 15);
});
