/** What a master still does in a view that has ended (succession.ts). */
import type { Membership } from "../consensus/membership.ts";
import { encodeMessage, type Message } from "../consensus/messages.ts";
import type { Now, ReplicaOutput } from "./contract.ts";
import { wrap } from "./envelope.ts";
import type { Replica } from "./replica.ts";
import type { StateServer } from "./state-server.ts";

/** For so long after a view has ended its decisions are kept for members that are late, as far as memory or log have them. */
export const KEPT_MS = 60_000;
/** A member that was removed and the others tell each other so often that its view has ended. */
export const TELL_ENDING_MS = 1_000;

/** Questions of late members that are answered. */
export const ANSWERED: ReadonlySet<Message["type"]> = new Set([
  "decisionsRequest",
  "acceptRequest",
  "stateRequest",
]);

/**
 * A heartbeat for those that were removed, which says no more than where the view of this replica began. It proves nothing:
 * they ask then, as all do that are late. Undefined in the first view, and without a state.
 */
export function farewell({ seat, cluster }: Replica): Uint8Array | undefined {
  const { viewId } = seat.membership;
  const decided = cluster.views.startOf(viewId);
  if (decided === 0) return undefined;
  const blank = { regency: 1, timeMs: 0, machineMs: 0, execution: undefined, held: [] };
  return wrap(viewId, encodeMessage({ type: "heartbeat", decided, ...blank }));
}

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
