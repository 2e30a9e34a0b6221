/** What a replica of one view wants, as the host knows it: members by their numbers, bytes with the mark of the view. */
import type { Membership } from "../consensus/membership.ts";
import type { ReplicaOutput, TraceEvent } from "./contract.ts";
import { wrap } from "./envelope.ts";

export function outward(output: ReplicaOutput, membership: Membership): ReplicaOutput {
  const { viewId } = membership;
  switch (output.type) {
    case "send":
      return { ...output, to: membership.numberOf(output.to), bytes: wrap(viewId, output.bytes) };
    case "append":
      return { ...output, record: wrap(viewId, output.record) };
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
