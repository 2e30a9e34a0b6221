/** A Byzantine master among changing members: it lies about views, also when it is a member no more. */
import { laneFor } from "../../../src/consensus/outbox.ts";
import type { MemberIndex, ReplicaOutput } from "../../../src/replica/contract.ts";
import { wrapAnnouncement } from "../../../src/replica/envelope.ts";
import { NOBODY } from "../operator.ts";
import type { SimulatedReplica } from "../simulated-replica.ts";
import { isOfViews, VIEW_MAKERS, type ViewMind } from "./view-lies.ts";

/** Between two lies of one kind, at full zeal: a healed cluster runs for long, and more would only slow the simulation down. */
const PAUSE_MEAN_MS = 60;
const ANNOUNCEMENT_MARK = wrapAnnouncement([])[0];

type Step = SimulatedReplica["step"];

function isAnnouncement(output: ReplicaOutput): boolean {
  return output.type === "send" && output.bytes[0] === ANNOUNCEMENT_MARK;
}

/**
 * The step of a master with those of the behaviours that are about views.
 * @param acted called each time that one of them does something
 */
export function lyingAboutViews(
  step: Step,
  { behaviours, zeal }: { readonly behaviours: readonly string[]; readonly zeal: number },
  mind: ViewMind,
  acted: (name: string) => void,
): Step {
  const own = behaviours
    .filter(isOfViews)
    .map((name) => ({ name, behaviour: VIEW_MAKERS[name](), dueMs: 0 }));
  if (own.length === 0) return step;
  const hidesViews = own.some(({ behaviour }) => behaviour.hidesViews);
  const linked = new Set<MemberIndex>();
  return (input, now, out) => {
    if (input.type === "linkUp") linked.add(input.peer);
    if (input.type === "linkDown") linked.delete(input.peer);
    if (input.type === "message") {
      for (const { behaviour } of own) behaviour.hear?.(input.from, input.bytes, mind);
    }
    step(input, now, out);
    const hidden = hidesViews ? out.findIndex(isAnnouncement) : -1;
    if (hidden >= 0 && mind.prng.chance(zeal)) out.splice(hidden, 1);
    if (input.type !== "tick") return;
    for (const one of own) {
      if (now.monotonicMs < one.dueMs) continue;
      one.dueMs = now.monotonicMs + mind.prng.below(2 * PAUSE_MEAN_MS) / Math.sqrt(zeal);
      const lie = one.behaviour.act(mind);
      if (lie === undefined) continue;
      acted(one.name);
      if ("handIn" in lie) {
        step({ type: "submit", id: NOBODY, operation: { type: "changeMembers", ...lie.handIn } }, now, out);
        step({ type: "work" }, now, out);
        continue;
      }
      const { bytes, to: only } = lie;
      for (const to of linked) {
        if (to === (only ?? to)) out.push({ type: "send", to, lane: laneFor(bytes), bytes });
      }
    }
  };
}
