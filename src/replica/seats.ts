/** What a master has of each of its views (succession.ts). */
import type { Membership } from "../consensus/membership.ts";
import type { EndedView } from "./ended-views.ts";
import type { Replica } from "./replica.ts";
import type { SignedChange } from "./signed-change.ts";
import type { MemberCard } from "./view-change.ts";

/** A view in which this master takes part, or took. */
export interface Seat {
  readonly membership: Membership;
  readonly replica: Replica;
  /** What made the view; undefined for the first one. */
  readonly signed: SignedChange | undefined;
  readonly members: readonly MemberCard[] | undefined;
}

/** The view before, while it is kept for members that are late. */
export interface PastSeat extends Seat, EndedView {
  readonly untilMs: number;
  /** Its last record. The next view has the numbers behind it, so that those being on disk says nothing of this one. */
  readonly lastSequence: number;
}
