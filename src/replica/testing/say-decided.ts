import { decidedStatement } from "../../consensus/statements.ts";
import { type TestCluster, testSigner } from "./cluster.ts";

/** Has a liar give each other member a true DECIDED as soon as that one has decided. It takes the place of a false ACCEPT in memory, not in the log. */
export function sayDecided(cluster: TestCluster, liar: number): void {
  cluster.observe = (member, output) => {
    if (member === liar || output.type !== "trace" || output.event.kind !== "decided") return;
    const { cid, digest } = output.event;
    const report = { executedCid: 0, executionHash: new Uint8Array(32) };
    const statement = decidedStatement(cluster.membership.digest, cid, digest, 0, report.executionHash);
    const signature = testSigner(liar).sign(statement);
    cluster.send(liar, member, { type: "decided", cid, digest, ...report, signature });
  };
}
