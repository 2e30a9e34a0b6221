/**
 * What checking a user's rights may take in a batch whatever other clients of the same master have asked for. Else anybody could
 * use up their master's share (work-budget.ts), and have the locks of users with some dozen permissions run out.
 */

/** In records: 2 KiB of roles beyond those that are free, or 1,024 keys of leases. */
const USER_RECORDS = 64;
/** A lying master can act as any user: this takes 3 ms. */
const ALL_RECORDS = 8 * USER_RECORDS;

/** Of one master's clients, in one batch. */
export class CheckReserve {
  readonly #users = new Map<string, { records: number; rolesRevision: number }>();
  #records = 0;

  /** False where there is not so much left: then the share has to pay. */
  take(user: string, records: number): boolean {
    const own = this.#users.get(user) ?? { records: 0, rolesRevision: -1 };
    if (own.records + records > USER_RECORDS || this.#records + records > ALL_RECORDS) return false;
    own.records += records;
    this.#records += records;
    this.#users.set(user, own);
    return true;
  }

  /** The same for working out a user's roles, which is done once while users do not change. */
  takeForRoles(user: string, records: number, authRevision: number): boolean {
    if (this.#users.get(user)?.rolesRevision === authRevision) return true;
    if (!this.take(user, records)) return false;
    this.#users.get(user)!.rolesRevision = authRevision;
    return true;
  }
}
