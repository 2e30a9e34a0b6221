/** A leader is given the time that the bodies of its value take: it must not be able to choose that time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import { decodeMessage } from "./messages.ts";
import { decodeValue } from "./value.ts";

const LIAR = 0;

for (const copies of [1, 5]) {
  test(`a leader that names a body which never comes, and ${copies} times a large one that all have, is replaced as soon as any`, () => {
    const cluster = new TestCluster(4);
    const forge = new Forge(cluster.membership);
    cluster.run(300);
    const held = forge.bundle(LIAR, 2, { incarnation: 5000, content: "x".repeat(2_000_000) });
    const never = forge.bundle(LIAR, 1, { incarnation: 5000 });
    const sizeBytes = copies === 1 ? held.reference.sizeBytes : 100;
    const named = Array.from({ length: copies }, (_, i) => ({ ...held.reference, seq: i + 2, sizeBytes }));
    let hasLied = false;
    cluster.alter = (from, _, bytes) => {
      const message = from === LIAR ? decodeMessage(bytes) : undefined;
      if (message === undefined || message.type === "heartbeat") return undefined;
      if (message.type !== "propose" || hasLied) return [];
      hasLied = true;
      const value = forge.value([], { ...decodeValue(message.value), bundles: [never.reference, ...named] });
      for (const to of [1, 2, 3]) {
        cluster.send(LIAR, to, held.message);
        cluster.send(LIAR, to, { ...forge.propose(1, value), authorityHash: message.authorityHash });
      }
      return [];
    };
    const id = cluster.submit(1, put("key", "of a client"));
    cluster.run(3_000);
    assert.ok(hasLied && cluster.results.has(id));
  });
}
