/** The replica of a view that has ended writes no more records. So nothing may leave it that has to be on disk first. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { asProof } from "../consensus/certifying.ts";
import type { Core } from "../consensus/core.ts";
import { decodeMessage, type Message } from "../consensus/messages.ts";
import { DEFAULT_OPTIONS } from "../consensus/options.ts";
import { stopDataStatement, stopStatement } from "../consensus/statements.ts";
import { FIRST_RULES } from "../node/genesis.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { isPlain } from "./envelope.ts";
import { put, TestCluster, testSigner } from "./testing/cluster.ts";
import { assertGoesOn } from "./testing/going-on.ts";
import { changeTo } from "./testing/operator.ts";

const LEADER = 0;
/** The next leader. */
const LIAR = 1;
const VICTIM = 2;

test("a master whose STOP waits for the disk as its view ends is not convicted after a loss of power", () => {
  const cluster = new TestCluster(4, DEFAULT_OPTIONS, [], undefined, FIRST_RULES);
  const { digest: view } = cluster.membership;
  const victim = cluster.nodes[VICTIM]!;
  cluster.kill(VICTIM);
  victim.engine = new MemoryEngine({ crashable: true });
  victim.log = [];
  victim.durable = victim.asked = 0;
  cluster.start(VICTIM, "fresh");
  cluster.run(300);
  cluster.submit(LEADER, put("key", "v"));
  cluster.run(300);
  victim.engine.flush();

  const heard: Message[] = [];
  const stops: Uint8Array[] = [];
  cluster.alter = (from, to, bytes) => {
    const message = isPlain(bytes) ? decodeMessage(bytes) : undefined;
    if (message !== undefined && from === VICTIM && to === LIAR) heard.push(message);
    if (to !== VICTIM || message === undefined || ["bundle", "propose"].includes(message.type))
      return undefined;
    // All else is a few milliseconds late there.
    if (from === LEADER && message.type === "stop") stops.push(bytes.slice());
    return [];
  };
  const leader = cluster.nodes[LEADER]!.replica;
  const { history } = cluster.nodes[LIAR]!.replica.seat as unknown as Core;
  const last = leader.lastDecided + 1;
  const signed = changeTo(cluster.membership, [LEADER, LIAR, VICTIM, 4]);
  cluster.submit(LEADER, { type: "changeMembers", ...signed });
  while (leader.lastDecided < last) cluster.run(1);
  cluster.handOver(LEADER);
  while (history.certify(last) === undefined) cluster.run(1);

  // The liar shows the certificate with its votes in another order.
  const certificate = history.certify(last)!;
  cluster.send(LIAR, VICTIM, asProof({ ...certificate, accepts: certificate.accepts.toReversed() }));
  cluster.run(1);
  assert.equal(victim.replica.lastDecided, last);
  const signature = testSigner(LIAR).sign(stopStatement(view, 2, last));
  cluster.send(LEADER, VICTIM, stops[0]!);
  cluster.send(LIAR, VICTIM, { type: "stop", regency: 2, decided: last, mayNotVote: false, signature });
  cluster.stallDisk(VICTIM, true);
  cluster.run(1);
  assert.equal(victim.succession.membership.viewId, 2);
  cluster.stallDisk(VICTIM, false);
  cluster.run(1);

  cluster.crash(VICTIM);
  victim.engine = victim.engine.crash();
  cluster.start(VICTIM);
  const authority = heard.find(({ type }) => type === "authority");
  if (authority !== undefined) cluster.send(LIAR, VICTIM, authority);
  cluster.run(5);
  cluster.alter = () => undefined;
  cluster.join(signed);
  cluster.run(2_000);

  const [first, second] = heard
    .filter((message) => message.type === "stopData")
    .map(({ body, signature }) => ({ statement: stopDataStatement(view, body).slice(), signature }));
  if (first !== undefined && second !== undefined)
    cluster.submit(LIAR, { type: "convict", evidence: { member: VICTIM, first, second } });
  cluster.run(2_000);
  assert.deepEqual(
    cluster.nodes[LEADER]!.replica.cluster.convictions.records.map(({ member }) => member),
    [],
  );
  cluster.drop = (from) => from === LIAR;
  assertGoesOn(cluster, VICTIM);
});
