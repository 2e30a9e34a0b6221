/** A member that is handed a decision before it has voted gives no ACCEPT, and the others may be one short. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { FIRST_RULES } from "../node/genesis.ts";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { assertGoesOn } from "../replica/testing/going-on.ts";
import { decodeMessage, encodeMessage } from "./messages.ts";
import { DEFAULT_OPTIONS } from "./options.ts";

const [WRITER, VICTIM, LIAR] = [1, 2, 3];
const DURATION_MS = 3_000;
/** What a large body takes more than a vote, from one correct member to another. */
const BODY_MS = 5;

/**
 * The liar, a follower, hides its large bundles and its WRITEs from one member, and its ACCEPTs from all. So it is the first to
 * decide, and hands that member the proof. Returns the writes of a lone client of another member.
 */
function writesBeside(handed: "nothing" | "certificate" | "run"): number {
  const cluster = new TestCluster(4, DEFAULT_OPTIONS, [], undefined, FIRST_RULES);
  cluster.run(300);
  assertGoesOn(cluster, WRITER);
  const liar = cluster.nodes[LIAR]!.replica;
  const passing = new WeakSet<Uint8Array>();
  let asked = liar.lastDecided;
  const bodies: { from: number; to: number; bytes: Uint8Array; atMs: number }[] = [];
  cluster.drop = (from, to, bytes) => {
    if (passing.has(bytes)) return false;
    if (from !== LIAR) {
      if (bytes.length < 17_000) return false;
      bodies.push({ from, to, bytes: bytes.slice(), atMs: cluster.now + BODY_MS - 1 });
      return true;
    }
    const { type } = decodeMessage(bytes);
    if (type === "bundle" || type === "write") return to === VICTIM;
    return type === "accept" || type === "decided" || type === "decisions";
  };
  cluster.observe = (member, output) => {
    if (member !== LIAR || output.type !== "send" || output.to !== VICTIM || handed === "nothing") return;
    const run = decodeMessage(output.bytes);
    if (run.type !== "decisions") return;
    const bytes = encodeMessage(handed === "run" ? run : { ...run, instances: [] }).slice();
    passing.add(bytes);
    cluster.send(LIAR, VICTIM, bytes);
  };
  let writes = 0;
  let id = cluster.submit(WRITER, put("key", "v"));
  let own = cluster.submit(LIAR, put("large", "x".repeat(17_000)));
  for (let ms = 0; ms < DURATION_MS; ms++) {
    cluster.run(1);
    while (bodies.length > 0 && bodies[0]!.atMs <= cluster.now) {
      const { from, to, bytes } = bodies.shift()!;
      passing.add(bytes);
      cluster.send(from, to, bytes);
    }
    if (liar.lastDecided > asked) {
      // Has the liar's own replica make the run.
      const bytes = encodeMessage({ type: "decisionsRequest", from: asked + 1 }).slice();
      cluster.send(VICTIM, LIAR, bytes);
      asked = liar.lastDecided;
    }
    if (cluster.results.has(own)) own = cluster.submit(LIAR, put("large", "x".repeat(17_000)));
    if (!cluster.results.has(id)) continue;
    writes += 1;
    id = cluster.submit(WRITER, put("key", "v"));
  }
  return writes;
}

test("a follower that hands one member each decision early does not hold the others up", () => {
  const usual = writesBeside("nothing");
  const all = [writesBeside("certificate"), writesBeside("run")];
  for (const writes of all) assert.ok(writes > usual / 2, `${writes} writes, and ${usual} without that`);
});
