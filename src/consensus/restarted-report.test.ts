import assert from "node:assert/strict";
import { test } from "node:test";
import { put, TestCluster } from "../replica/testing/cluster.ts";
import { Forge } from "../replica/testing/forge.ts";
import { decodeMessage, decodeStopDataBody, encodeMessage, type Message } from "./messages.ts";

const LIAR = 0;
const VICTIM = 3;

test("after a restart a member reports its newest logged WRITE, also where an older one was for the value that was decided", () => {
  const cluster = new TestCluster(4, { certifyInstances: 32 }, [], undefined, 10);
  const forge = new Forge(cluster.membership);
  const drop = (isLost: (from: number, to: number, message: Message) => boolean) => {
    cluster.drop = (from, to, bytes) => isLost(from, to, decodeMessage(bytes.slice()));
  };
  const lie = (instead: (to: number, message: Message) => Message | undefined) => {
    cluster.alter = (from, to, bytes) => {
      const told = from === LIAR ? instead(to, decodeMessage(bytes.slice())) : undefined;
      return told && [encodeMessage(told).slice()];
    };
  };
  cluster.run(500);
  const cid = cluster.nodes[VICTIM]!.replica.lastDecided + 1;
  const loggedIn = new Set<number>();
  cluster.observe = (member, output) => {
    const message = member === VICTIM && output.type === "send" ? decodeMessage(output.bytes) : undefined;
    if (message?.type === "write" && message.cid === cid && message.logged !== undefined)
      loggedIn.add(message.regency);
  };
  // Regency 1: the victim logs the liar's value, which the liar alone accepts.
  drop(
    (_, to, { type }) =>
      (to === 2 && (type === "propose" || type === "bundle")) ||
      (type === "write" && to !== LIAR) ||
      type === "accept",
  );
  cluster.submit(LIAR, put("a", "v"));
  cluster.run(30);
  // Regency 2: the liar keeps that back, and the victim logs another value, which gets no further.
  drop(
    (from, to, { type }) =>
      type === "accept" ||
      (type === "write" && !(from === VICTIM && to === LIAR)) ||
      (type === "stopData" && from === VICTIM) ||
      (type === "propose" && (from === LIAR || to !== VICTIM)),
  );
  lie((_, message) => {
    if (message.type !== "stopData") return undefined;
    const { decided, logged } = decodeStopDataBody(message.body);
    return forge.stopData(LIAR, 2, { decided, logged: logged.filter((write) => write.cid < cid) });
  });
  cluster.submit(1, put("b", "w"));
  cluster.handOver(0);
  cluster.run(30);
  // Regency 3: its claim binds the first value. The victim decides by an ACCEPT that is not signed, and so has no certificate.
  lie((to, message) =>
    message.type === "accept" && to === VICTIM ? { ...message, signature: new Uint8Array(64) } : undefined,
  );
  drop((from, to, message) => {
    const { type } = message;
    if (type === "stopData") return from === VICTIM;
    if (type !== "propose" && type !== "write" && type !== "accept")
      return to === VICTIM && type.startsWith("deci");
    if (message.regency < 3) return !(from === VICTIM && message.regency === 2);
    return to === VICTIM && (message.cid > cid || (type === "accept" && from === 2));
  });
  cluster.handOver(1);
  for (let i = 0; i < 300 && cluster.nodes[VICTIM]!.replica.lastDecided < cid; i++) cluster.run(1);
  assert.deepEqual([...loggedIn], [1, 2]);
  cluster.kill(VICTIM);
  cluster.start(VICTIM);
  lie(() => undefined);
  drop(
    (_, to, { type }) =>
      to === VICTIM && ["accept", "decided", "decisions", "propose", "write"].includes(type),
  );
  cluster.handOver(2);
  cluster.run(20);
  drop(() => false);
  cluster.run(3_000);
  assert.ok(!cluster.nodes[1]!.replica.cluster.convictions.shutOut.has(VICTIM));
});
