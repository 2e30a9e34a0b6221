/**
 * Gives an honest master links that fail on command: loaded before the `kmmr` command (`node --import`), it loses messages
 * between this process's replica and the world. Commands come on file descriptor 3, a line of JSON each.
 */
import { Socket } from "node:net";
import { createInterface } from "node:readline";
import type { MemberIndex, ReplicaOutput } from "../../src/replica/contract.ts";
import { Replica } from "../../src/replica/replica.ts";

/** What comes from that member, or goes to it, is lost for so long from now on; 0 mends it. */
export interface LinkFailure {
  readonly way: "from" | "to";
  readonly member: MemberIndex;
  readonly durationMs: number;
}

const untilMs = { from: new Map<MemberIndex, number>(), to: new Map<MemberIndex, number>() };
const isLost = (way: LinkFailure["way"], member: MemberIndex) =>
  performance.now() < (untilMs[way].get(member) ?? 0);

createInterface({ input: new Socket({ fd: 3 }).unref() }).on("line", (line) => {
  const { way, member, durationMs } = JSON.parse(line) as LinkFailure;
  untilMs[way].set(member, performance.now() + durationMs);
});

const { step } = Replica.prototype;
Replica.prototype.step = function (input, now, out) {
  if (input.type === "message" && isLost("from", input.from)) return;
  const outputs: ReplicaOutput[] = [];
  step.call(this, input, now, outputs);
  for (const output of outputs) if (output.type !== "send" || !isLost("to", output.to)) out.push(output);
};
