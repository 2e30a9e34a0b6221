/** For tests of masters that lose their disks in turn, under member 0 as the first leader. */
import { assert } from "../../base/assert.ts";
import { decodeMessage } from "../../consensus/messages.ts";
import { acceptStatement, writeStatement } from "../../consensus/statements.ts";
import { put, type TestCluster, testSigner } from "./cluster.ts";
import { assertGoesOn } from "./going-on.ts";

const LEADER = 0;
/** Less than a member on probation waits before it asks for a leader change. */
const SOON_MS = 900;

/** Whether all of them vote again soon, and so under the same leader, while somebody writes. */
export function voteSoon(cluster: TestCluster, ...members: number[]): boolean {
  const waits = () => members.some((member) => cluster.nodes[member]!.replica.hasLostPromises);
  for (let ms = 0; ms < SOON_MS && waits(); ms += 50) {
    cluster.submit(LEADER, put("k", "v"));
    cluster.run(50);
  }
  return !waits();
}

/** Returns what `voteSoon` does. */
export function loseDisks(cluster: TestCluster, ...members: number[]): boolean {
  for (const member of members) cluster.kill(member);
  cluster.run(2);
  for (const member of members) cluster.start(member, "lost");
  return voteSoon(cluster, ...members);
}

/** A member hears nothing until it has asked for another leader, and then is content again. */
export function disturb(cluster: TestCluster, member: number): void {
  cluster.drop = (_, to) => to === member;
  cluster.run(1_200);
  cluster.drop = () => false;
  assertGoesOn(cluster, LEADER);
  cluster.run(1_500);
}

/** Liars vote as `echoed` does, among those that are `near`. Only the leader sees the decision. Returns the id of that write. */
export function decideUnseen(
  cluster: TestCluster,
  liars: readonly number[],
  near: readonly number[],
  echoed: number,
): number {
  const { digest: view } = cluster.membership;
  cluster.drop = (from, to) => !near.includes(to) && near.includes(from);
  cluster.alter = (from, to, bytes) => {
    const message = decodeMessage(bytes.slice());
    for (const liar of from === echoed && to === LEADER ? liars : []) {
      const { sign } = testSigner(liar);
      if (message.type === "write") {
        const signature = sign(writeStatement(view, message.regency, message.cid, message.digest));
        for (const each of near) cluster.send(liar, each, { ...message, signature });
      } else if (message.type === "accept") {
        const { regency, cid, digest, executedCid, executionHash } = message;
        const signature = sign(acceptStatement(view, regency, cid, digest, executedCid, executionHash));
        cluster.send(liar, to, { ...message, signature });
      }
    }
    return undefined;
  };
  const id = cluster.submit(LEADER, put("lock", "first"));
  for (let ms = 0; ms < 100 && !cluster.results.has(id); ms++) cluster.run(1);
  assert(typeof cluster.results.get(id) === "object", "the leader decides");
  return id;
}

/** Throws if a further write, at this member, is acknowledged with the revision of the one with that id. */
export function assertOneDecision(cluster: TestCluster, first: number, member: number): void {
  const second = cluster.submit(member, put("lock", "second"));
  cluster.run(1_000);
  const [one, other] = [first, second].map((id) => {
    const result = cluster.results.get(id);
    return typeof result === "object" && result.type === "put" ? result.put.revision : undefined;
  });
  assert(one !== other, `no two writes are acknowledged with revision ${one}`);
}

/** A master whose disk stalls loses power as soon as it says that it is healthy. If it does not say so within a second, its disk goes on first. */
export function losePowerOnceHealthy(cluster: TestCluster, member: number): void {
  const node = cluster.nodes[member]!;
  const isHealthy = () => node.replica.serving && !node.replica.hasLostPromises;
  for (let ms = 0; ms < 1_000 && !isHealthy(); ms++) cluster.run(1);
  if (!isHealthy()) cluster.stallDisk(member, false);
  assert(isHealthy(), "it says that it is healthy");
  cluster.crash(member);
  Object.assign(node, { asked: node.durable, diskStalls: false });
}
