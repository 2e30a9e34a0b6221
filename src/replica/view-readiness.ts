/**
 * Whether a view may end in favour of another. Those that go may be gone at once, and liars that stay may say nothing more: the correct
 * members that stay have to begin the next view, and to prove that it came, by themselves.
 */
import type { Membership } from "../consensus/membership.ts";
import { liarsMaxOf } from "./announcements.ts";
import type { ClusterRefusal } from "./cluster-operation.ts";
import { ONE_AT_A_TIME_RULES } from "./view-rules.ts";

/** In place of the rules that a member knows, until it has said them in this view. */
export const NOT_SAID = 0;

/**
 * Why not, if so. No liar keeps itself from being replaced by this: the correct members alone are enough.
 * @param known the rules that each member of `current` has said that it knows, by its place
 */
export function whyNotReady(
  current: Membership,
  next: Membership,
  known: readonly number[],
  rules: number,
): ClusterRefusal | undefined {
  const staying = known.filter((_, place) => next.placeOf(current.numberOf(place)) >= 0);
  // More than f of a quorum are correct, and so many witnesses it takes.
  if (staying.length < current.quorum) return "tooManyGone";
  if (rules >= ONE_AT_A_TIME_RULES && isTooMuchAtOnce(current, next)) return "tooMuchAtOnce";
  // The first state of the next view takes f+1 signatures, and nobody is helped to finish more than one view for that.
  return staying.filter((said) => said !== NOT_SAID).length > 2 * next.f ? undefined : "notReady";
}

/**
 * Whether masters that miss this change might never follow it. One master may always come, go, be replaced by a new one or get its vote.
 * Only for a change that is yet to be done: the chain of views may have such ones from earlier rules, and those count.
 */
export function isTooMuchAtOnce(current: Membership, next: Membership): boolean {
  const numbersOf = (view: Membership) => view.members.map((_, place) => view.numberOf(place));
  const gone = numbersOf(current).filter((number) => next.placeOf(number) < 0).length;
  // New masters have no state, and cannot sign the first one in the place of those that went.
  if (gone > 1) return true;
  // Who is late follows only more members of the next view than may lie, and the state of the view before is given up for the first
  // one of that. So the correct ones among those that decide the change and stay, and among new masters, which begin there, have to be
  // so many. Learners may be late, too.
  const added = numbersOf(next).filter((number) => current.seatOf(number) < 0).length;
  const liars = Math.min(next.f, current.f + added);
  return current.quorum - gone + added - liars <= liarsMaxOf(current, next);
}
