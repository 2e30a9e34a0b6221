/** What a master still does in a view that has ended (succession.ts). */
import type { Membership } from "../consensus/membership.ts";
import type { Message } from "../consensus/messages.ts";
import type { Now, ReplicaOutput } from "./contract.ts";
import { wrap } from "./envelope.ts";
import type { Replica } from "./replica.ts";
import type { StateServer } from "./state-server.ts";

/** For so long after a view has ended its decisions are kept for members that are late, as far as memory or log have them. */
export const KEPT_MS = 60_000;
/** A member that was removed tells the others so often how its view ended. */
export const TELL_ENDING_MS = 1_000;

/** Questions of late members that are answered. */
export const ANSWERED: ReadonlySet<Message["type"]> = new Set([
  "decisionsRequest",
  "acceptRequest",
  "stateRequest",
]);

export interface EndedView {
  readonly membership: Membership;
  readonly stateServer: StateServer;
}

/** Gives its server a turn. Only the `newest` replica knows what becomes of the store, and who is shut out by now. */
export function serveState(
  view: EndedView | undefined,
  newest: Replica,
  now: Now,
  out: ReplicaOutput[],
): void {
  view?.stateServer.work({
    monotonicMs: now.monotonicMs,
    isReplaced: newest.isInstalling,
    send: (seat, bytes, lane) => {
      const to = view.membership.numberOf(seat);
      if (newest.cluster.convictions.bars(to)) return;
      out.push({ type: "send", to, lane, bytes: wrap(view.membership.viewId, bytes) });
    },
    workAhead: () => out.push({ type: "moreWork", when: "later" }),
  });
}
