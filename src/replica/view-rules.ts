/** Since which rules of execution a change of members or operators is judged as it is today. */

/** The first rules by which the owners of a quorum of masters replace operators whose keys are lost. */
export const RESCUE_RULES = 6;
/** The first rules by which a change of members waits until no liar is needed for it (view-readiness.ts). */
export const READY_RULES = 9;
/** The first rules by which a signature over the digest of a long change counts (signed-change.ts). */
export const SHORTENED_RULES = 11;
/** The first rules that refuse a change which late masters might never follow (view-readiness.ts). */
export const ONE_AT_A_TIME_RULES = 19;
/** The first rules by which a change may name the time at which it expires (view-change.ts). */
export const EXPIRY_RULES = 19;
