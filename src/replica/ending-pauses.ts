/**
 * When the last instance of a view may be given to a member again. It may be megabytes, and is kept while the next view lasts: the
 * pauses double, up to the time that the slowest link takes for it.
 */
import { transferMs } from "../consensus/outbox.ts";
import type { MemberIndex, Now } from "./contract.ts";

const FIRST_PAUSE_MS = 100;

export class EndingPauses {
  readonly #given = new Map<MemberIndex, { readonly viewId: number; times: number; untilMs: number }>();

  /** Whether it may be given now, which is noted. */
  take(to: MemberIndex, viewId: number, sizeBytes: number, { monotonicMs }: Now): boolean {
    const before = this.#given.get(to);
    const given = before?.viewId === viewId ? before : { viewId, times: 0, untilMs: 0 };
    if (monotonicMs < given.untilMs) return false;
    given.untilMs = monotonicMs + Math.min(FIRST_PAUSE_MS * 2 ** given.times++, transferMs(sizeBytes));
    this.#given.set(to, given);
    return true;
  }

  /** Its link has gone or come: what was on its way is lost. Links come up twice a second at most. */
  noteLink(member: MemberIndex): void {
    const given = this.#given.get(member);
    if (given !== undefined) given.untilMs = 0;
  }
}
