/** A liar leaves a large value behind that a leader change binds, and that one correct member alone holds. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Agenda } from "../replica/testing/agenda.ts";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import { decodeMessage, encodeMessage, type Message } from "./messages.ts";
import { DEFAULT_OPTIONS } from "./options.ts";
import { decodeValue } from "./value.ts";

const LIAR = 0;
const NEXT_LEADER = 1;

for (const holder of [2, 3]) {
  test(`the next leader fetches a large bound value from member ${holder}, whose report names it, and stays`, () => {
    const cluster = new TestCluster(4, { certifyInstances: DEFAULT_OPTIONS.certifyInstances });
    const forge = new Forge(cluster.membership);
    const agenda = new Agenda(cluster);
    // The report of the third correct member comes too late for the SYNC.
    const post = (from: number, to: number, bytes: Uint8Array) =>
      agenda.after(from !== LIAR && from !== holder && to === NEXT_LEADER ? 25 : 4, () =>
        cluster.send(from, to, bytes),
      );
    const say = (to: number, message: Message) => post(LIAR, to, encodeMessage(message));
    let isArmed = false;
    let hasLied = false;
    cluster.alter = (from, to, bytes) => {
      const message = decodeMessage(bytes);
      if (from !== LIAR || !isArmed || message.type === "heartbeat") post(from, to, bytes);
      if (from !== LIAR || !isArmed || message.type !== "propose" || hasLied) return [];
      hasLied = true;
      const large = forge.bundle(LIAR, 1, { incarnation: 5000, content: "x".repeat(2_000_000) });
      const { cid, ...proposed } = decodeValue(message.value);
      const value = forge.value([large], { cid, ...proposed, bundles: [large.reference] });
      say(holder, { ...forge.propose(1, value, { fast: true }), authorityHash: message.authorityHash });
      say(holder, large.message);
      agenda.after(20, () => [1, 2, 3].forEach((member) => void say(member, forge.stop(LIAR, 2, cid - 1))));
      cluster.observe = (member, output) => {
        if (member !== NEXT_LEADER || output.type !== "trace" || output.event.kind !== "regency") return;
        const logged = [{ cid, regency: 1, digest: value.digest }];
        say(NEXT_LEADER, forge.stopData(LIAR, 2, { logged }));
      };
      return [];
    };
    agenda.run(500);
    cluster.submit(1, put("key", "before"));
    agenda.run(500);
    isArmed = true;
    const id = cluster.submit(1, put("key", "of a client"));
    agenda.run(500);
    const { replica } = cluster.nodes[NEXT_LEADER]!;
    assert.ok(cluster.results.has(id));
    assert.equal(replica.lastDecided, 3, "the bound value is decided, too");
    agenda.run(2_000);
    assert.equal(replica.regency, 2);
  });
}
