/** A liar has a bundle unsigned in `instance.bodies` and signed in the pool: a leader checks the one, and hands out the other. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Agenda } from "../replica/testing/agenda.ts";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import { decodeMessage, encodeMessage, type Message } from "./messages.ts";
import { DEFAULT_OPTIONS } from "./options.ts";
import { decodeValue } from "./value.ts";

const LIAR = 3;
const CORRECT = [0, 1, 2];
const WAIT_MAX_MS = 3_000;

for (const delayMs of [5, 25]) {
  test(`${delayMs} ms apart: a planted unsigned copy of a signed bundle stops no writes`, () => {
    const cluster = new TestCluster(4, { certifyInstances: DEFAULT_OPTIONS.certifyInstances });
    const forge = new Forge(cluster.membership);
    const agenda = new Agenda(cluster);
    const post = (from: number, to: number, bytes: Uint8Array) =>
      agenda.after(delayMs - 1, () => cluster.send(from, to, bytes));
    const say = (to: number, message: Message) => post(LIAR, to, encodeMessage(message));
    const ids: number[] = [];
    const run = (ms: number) => {
      for (let i = 0; i < ms; i++) {
        agenda.run(1);
        if (cluster.now % 100 === 0 && ids.length < 100)
          ids.push(cluster.submit(ids.length % 3, put("k", "v")));
      }
    };
    // One for each regency, good for its leader alone.
    const copy = (regency: number, signer: number) =>
      forge.bundle(LIAR, 1, { incarnation: 1000 + regency, signer });
    const regencies = Array.from({ length: 200 }, (_, i) => i + 2).filter((r) => (r - 1) % 4 !== LIAR);
    let isLying = false;
    let isPlanted = false;
    const armed = new Set<number>();
    const arm = (regency: number) => {
      if (armed.has(regency)) return;
      armed.add(regency);
      say((regency - 1) % 4, copy(regency, LIAR).message);
    };
    // The liar goes by what comes over its own links.
    const hear = (message: Message) => {
      if (message.type === "stop" && isPlanted) arm(regencies.find((r) => r >= message.regency)!);
      if (message.type !== "propose") return;
      if (!isPlanted) {
        if (!decodeValue(message.value).bundles.some(({ origin }) => origin === LIAR)) return;
        isPlanted = true;
        const value = forge.value(
          regencies.map((r) => copy(r, 0)),
          { cid: message.cid },
        );
        for (const to of CORRECT) {
          say(to, forge.propose(4, value));
          const own = regencies.filter((r) => (r - 1) % 4 === to);
          for (const r of own) say(to, copy(r, 0).message);
          // It becomes a suspect, which empties the pool and leaves the instance's bodies.
          say(to, copy(own.at(-1)!, 1).message);
        }
      }
    };
    cluster.alter = (from, to, bytes) => {
      if (isLying && to === LIAR) agenda.after(delayMs, () => isLying && hear(decodeMessage(bytes)));
      if (!isLying || from !== LIAR) post(from, to, bytes);
      return [];
    };
    run(2_000);
    isLying = true;
    say((cluster.nodes[0]!.replica.regency - 1) % 4, copy(1, 0).message);
    run(6 * delayMs + 10);
    const [id, beganMs] = [cluster.submit(1, put("key", "of a client")), cluster.now];
    const isDone = () => (cluster.results.get(id) as { type?: string } | undefined)?.type === "put";
    while (!isDone() && cluster.now - beganMs < WAIT_MAX_MS) run(10);
    assert.ok(isPlanted && isDone());
  });
}
