/** Who has lost a state shows its certificate (power-loss.test.ts). That must count where a liar has brought a far later one first. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Core } from "../consensus/core.ts";
import { type DecidedInstance, decodeMessage, encodeMessage } from "../consensus/messages.ts";
import { FIRST_RULES } from "../node/genesis.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { unwrap } from "./envelope.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { assertGoesOn, change } from "./testing/going-on.ts";

const LIAR = 0;
const HELPER = 1;
const LATE = 2;
const REMOVED = 3;
/** Just behind a checkpoint. */
const LAST = 6 * 64 + 8;

/** The liar's clients write, until it has decided this instance. It notes all instances behind `LAST`. */
function writeUpTo(cluster: TestCluster, cid: number, run: DecidedInstance[] = [], value = "v"): void {
  const { replica } = cluster.nodes[LIAR]!;
  while (replica.lastDecided < cid) {
    const id = cluster.submit(LIAR, put("key", value));
    for (let ms = 0; ms < 5_000 && !cluster.results.has(id); ms += 10) cluster.run(10);
    assert.ok(cluster.results.has(id));
    const { history, pastBodies } = replica.seat as unknown as Core;
    while (LAST + run.length < replica.lastDecided) {
      const kept = history.get(LAST + run.length + 1)!;
      run.push({ value: kept.encodedValue, bundles: pastBodies.of(kept)! });
    }
  }
}

for (const then of ["stays in the view", "leaves the view", "leaves the view and restarts"])
  test(`a master that has had one long run from a liar, and ${then}, takes the proof for what lies before`, () => {
    const options = { certifyInstances: 32, checkpointInstances: 64, keptCheckpoints: 4 };
    const cluster = new TestCluster(4, options, [], undefined, FIRST_RULES);
    const late = cluster.nodes[LATE]!;
    cluster.kill(LATE);
    late.engine = new MemoryEngine({ crashable: true });
    cluster.start(LATE, "fresh");
    cluster.run(300);
    late.engine.flush();
    cluster.kill(LATE);
    writeUpTo(cluster, LAST - 20);
    // The helper counts these unchecked, and gets no signature of the liar for the checkpoint.
    cluster.alter = (from, to, bytes) => {
      const message = from === LIAR && to === HELPER ? decodeMessage(bytes) : undefined;
      if (message?.type === "checkpoint") return [];
      if (message?.type !== "accept" || message.cid <= LAST - 20) return undefined;
      return [encodeMessage({ ...message, signature: new Uint8Array(64) }).slice()];
    };
    writeUpTo(cluster, LAST);
    cluster.kill(HELPER);
    cluster.alter = () => undefined;

    // The late one votes while it puts a state in place.
    late.engine.lags = () => true;
    cluster.start(LATE);
    for (let ms = 0; ms < 10_000 && !late.replica.isInstalling; ms += 10) cluster.run(10);
    const instances: DecidedInstance[] = [];
    // No correct master sends both of these in one run.
    writeUpTo(cluster, LAST + 3, instances, "x".repeat(600_000));
    writeUpTo(cluster, LAST + 80, instances);
    const { history } = cluster.nodes[LIAR]!.replica.seat as unknown as Core;
    const certificate = history.certify(LAST + instances.length)!;
    const signed = change(cluster, REMOVED, [LIAR, HELPER, LATE, 4]);
    assert.ok(late.replica.isInstalling);
    cluster.kill(REMOVED);
    cluster.crash(LATE);
    late.engine = late.engine.crash();

    const helper = cluster.nodes[HELPER]!;
    cluster.start(HELPER);
    cluster.send(LIAR, HELPER, { type: "decisions", first: LAST + 1, instances, links: [], certificate });
    cluster.run(1);
    assert.equal(helper.replica.lastDecided, certificate.cid);
    if (then !== "stays in the view") {
      // The liar gives it the end, too, and no signature for the first state.
      cluster.drop = (from, _, bytes) => {
        const envelope = from === LIAR ? unwrap(bytes) : undefined;
        return envelope?.type === "ofView" && decodeMessage(envelope.bytes).type.startsWith("checkpoint");
      };
      for (let ms = 0; ms < 5_000 && helper.succession.membership.viewId === 1; ms++) cluster.run(1);
      assert.equal(helper.succession.membership.viewId, 2);
    }
    cluster.drop = (from) => from === LIAR;
    if (then.endsWith("restarts")) {
      cluster.run(100);
      cluster.kill(HELPER);
      cluster.start(HELPER);
    }
    cluster.start(LATE);
    cluster.join(signed);
    assertGoesOn(cluster, HELPER, 30_000);
  });
