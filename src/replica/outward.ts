/** What a replica of one view wants, as the host knows it: members by their numbers, bytes with the mark of the view. */

import type { Membership } from "../consensus/membership.ts";
import { decodeMessage } from "../consensus/messages.ts";
import type { ReplicaOutput, TraceEvent } from "./contract.ts";
import { wrap } from "./envelope.ts";

/** Appends these outputs to `out`. A message to several members is marked, and so copied, once for all. */
export function outward(
  outputs: readonly ReplicaOutput[],
  membership: Membership,
  out: ReplicaOutput[],
): void {
  let plain: Uint8Array | undefined;
  let bytes: Uint8Array | undefined;
  for (const output of outputs) {
    if (output.type !== "send") {
      out.push(outwardOther(output, membership));
      continue;
    }
    if (bytes === undefined || output.bytes !== plain) bytes = wrap(membership.viewId, output.bytes);
    plain = output.bytes;
    out.push({ ...output, to: membership.numberOf(output.to), bytes });
  }
}

function outwardOther(output: ReplicaOutput, membership: Membership): ReplicaOutput {
  switch (output.type) {
    case "append":
      return { ...output, record: wrap(membership.viewId, output.record) };
    case "malformed":
      return { ...output, from: membership.numberOf(output.from) };
    case "trace":
      return { type: "trace", event: outwardEvent(output.event, membership) };
    default:
      return output;
  }
}

function outwardEvent(event: TraceEvent, membership: Membership): TraceEvent {
  if (event.kind === "misbehaviour" || event.kind === "complaint" || event.kind === "heard")
    return { ...event, member: membership.numberOf(event.member) };
  if (event.kind === "regency") return { ...event, leader: membership.numberOf(event.leader) };
  return event;
}

/**
 * Whether an output may leave a view that the log shows to have ended. What was promised in later ones is read from the log once it has ended
 * again. And no read is fenced there: a member that has lost its state does not know how far the view went.
 */
export function fitsEndedView(output: ReplicaOutput): boolean {
  if (output.type !== "send") return output.type !== "truncate";
  const type = output.lane === "vote" ? decodeMessage(output.bytes).type : undefined;
  return type !== "fence" && type !== "fenceReply";
}
