/**
 * Whether a view may end in favour of another. Those that go may be gone at once, and liars that stay may say nothing more: the correct
 * members that stay have to begin the next view, and to prove that it came, by themselves.
 */
import type { Membership } from "../consensus/membership.ts";
import type { ClusterRefusal } from "./cluster-operation.ts";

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
): ClusterRefusal | undefined {
  const staying = known.filter((_, place) => next.placeOf(current.numberOf(place)) >= 0);
  // More than f of a quorum are correct, and so many witnesses it takes.
  if (staying.length < current.quorum) return "tooManyGone";
  // The first state of the next view takes f+1 signatures, and nobody is helped to finish more than one view for that.
  return staying.filter((rules) => rules !== NOT_SAID).length > 2 * next.f ? undefined : "notReady";
}
