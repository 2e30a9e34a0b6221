/** A leader change binds a value with a bundle that its origin did not sign, and each leader that must propose it is asked for that bundle. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Agenda } from "../replica/testing/agenda.ts";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import { decodeMessage, encodeMessage, type Message } from "./messages.ts";
import { DEFAULT_OPTIONS } from "./options.ts";

const LIAR = 3;
const CORRECT = [0, 1, 2];
const KEPT_BACK: ReadonlySet<string> = new Set(["write", "accept", "propose", "sync", "stopData", "decided"]);

for (const delayMs of [5, 25]) {
  test(`${delayMs} ms apart: no leader hands over for an unsigned bundle in a value that it is bound to`, () => {
    const cluster = new TestCluster(4, { certifyInstances: DEFAULT_OPTIONS.certifyInstances });
    const forge = new Forge(cluster.membership);
    const agenda = new Agenda(cluster);
    const post = (from: number, to: number, bytes: Uint8Array) =>
      agenda.after(delayMs, () => cluster.send(from, to, bytes));
    let isLying = false;
    cluster.alter = (from, to, bytes) => {
      if (!isLying || from !== LIAR || !KEPT_BACK.has(decodeMessage(bytes).type)) post(from, to, bytes);
      return [];
    };
    agenda.run(1_000);
    cluster.submit(1, put("before", "x"));
    agenda.run(2_000);

    const say = (to: number, message: Message) => post(LIAR, to, encodeMessage(message));
    const bundle = forge.bundle(LIAR, 1, { incarnation: 1000, signer: 0 });
    const ask = (to: number) => say(to, { type: "bundleRequest", digests: [bundle.reference.digest] });
    const stop = (regency: number, members: readonly number[]) => {
      for (const to of members) say(to, forge.stop(LIAR, regency, cluster.nodes[LIAR]!.replica.lastDecided));
    };
    // The liar goes by nothing but what its own replica sees. Its STOPs outrun the ACCEPTs.
    const stepMs = delayMs / 5;
    cluster.observe = (member, output) => {
      if (member !== LIAR || output.type !== "trace" || output.event.kind !== "regency") return;
      const { regency, leader } = output.event;
      for (let ms = 1; leader !== LIAR && ms <= 7 * delayMs; ms += stepMs) {
        agenda.after(ms, () => {
          ask(leader);
          stop(regency + 1, CORRECT);
        });
      }
    };
    isLying = true;
    for (const to of CORRECT) say(to, bundle.message);
    agenda.after(stepMs + 1, () => ask(0));
    // Not before the PROPOSE is there, and to one alone: the other two ACCEPT, which binds the value.
    agenda.after(delayMs + stepMs + 1, () => stop(2, [1]));
    agenda.run(delayMs + 5);
    const id = cluster.submit(1, put("key", "of a client"));
    agenda.run(3_000);
    assert.equal((cluster.results.get(id) as { type?: string } | undefined)?.type, "put");
    assert.equal(cluster.nodes[0]!.replica.regency, 2);
  });
}
