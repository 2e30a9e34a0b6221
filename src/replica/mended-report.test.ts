/** A checkpoint stands for the votes that the log was cut behind, also at a master that goes back to an older state. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage, type Message } from "../consensus/messages.ts";
import { DEFAULT_OPTIONS } from "../consensus/options.ts";
import { stopDataStatement, writeStatement } from "../consensus/statements.ts";
import { FIRST_RULES } from "../node/genesis.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { assertGoesOn } from "./testing/going-on.ts";

const LEADER = 0;
/** The next leader. */
const LIAR = 1;
const VICTIM = 2;

test("a master whose log is cut while it fetches an older state is not convicted after a restart", () => {
  // As with writes of 512 KiB.
  const options = { ...DEFAULT_OPTIONS, checkpointInstances: 32 };
  const cluster = new TestCluster(7, options, [], undefined, FIRST_RULES);
  const { digest: view } = cluster.membership;
  const [leader, victim] = [cluster.nodes[LEADER]!, cluster.nodes[VICTIM]!];
  const writeUpTo = (cid: number) => {
    while (leader.replica.lastDecided < cid) {
      cluster.submit(LEADER, put("key", "v"));
      cluster.run(15);
    }
  };
  const waitFor = (isDone: () => boolean, what: string) => {
    for (let ms = 0; ms < 8_000 && !isDone(); ms++) cluster.run(1);
    assert.ok(isDone(), what);
  };
  cluster.run(300);
  writeUpTo(40);

  const heard: Message[] = [];
  const late: { readonly from: number; readonly message: Uint8Array }[] = [];
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes.slice());
    if (from === VICTIM && to === LIAR) heard.push(message);
    // The liar keeps the state of instance 32.
    if (to === LIAR && message.type.startsWith("checkpoint")) return [];
    if (to !== VICTIM) return undefined;
    // Signatures of the newest checkpoint are a little late, and the others' offers more.
    if (message.type === "checkpoint" && message.cid === 96) late.push({ from, message: bytes.slice() });
    else if (message.type !== "checkpointCertificate" || from === LIAR) return undefined;
    return [];
  };
  writeUpTo(97);
  const { store } = victim.replica;
  store.beginBatch(store.timeMs);
  store.execute(put("flipped", "bit"));
  store.endBatch();
  writeUpTo(101);
  assert.notEqual(victim.replica.divergence.divergedAt, undefined);
  for (const { from, message } of late) cluster.send(from, VICTIM, message);
  waitFor(() => victim.replica.lastExecuted === 32, "it has the older state");
  cluster.run(1);

  cluster.kill(VICTIM);
  cluster.handOver(LEADER);
  cluster.run(300);
  cluster.start(VICTIM);
  waitFor(() => heard.some(({ type }) => type === "stopData"), "it reports");
  cluster.alter = () => undefined;

  const report = heard.find((message) => message.type === "stopData")!;
  const vote = heard.filter((message) => message.type === "write").find(({ cid }) => cid === 50)!;
  const first = { statement: stopDataStatement(view, report.body).slice(), signature: report.signature };
  const statement = writeStatement(view, vote.regency, vote.cid, vote.digest, vote.logged).slice();
  const evidence = { member: VICTIM, first, second: { statement, signature: vote.signature } };
  cluster.submit(LIAR, { type: "convict", evidence });
  cluster.run(3_000);
  assert.deepEqual([...leader.replica.cluster.convictions.shutOut], []);
  cluster.drop = (from) => from === LIAR;
  assertGoesOn(cluster, VICTIM);
});
