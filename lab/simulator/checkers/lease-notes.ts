/** What is noted of leases while a cluster runs, to be judged at the end (agreed-leases.ts). */
import { LEASE_GRACE_RULES } from "../../../src/replica/cluster-state.ts";
import type { MemberIndex } from "../../../src/replica/contract.ts";
import type { StoreView } from "../store-view.ts";

/** A member's leases are looked at after every instance that this divides. */
const SIGHTING_INSTANCES = 4;

/** The leases that a member was seen to have after an instance. */
export interface LeaseSighting {
  readonly member: MemberIndex;
  readonly cid: number;
  /** Agreed time of expiry by lease. */
  readonly leases: ReadonlyMap<bigint, number>;
}

export class LeaseNotes {
  readonly sightings: LeaseSighting[] = [];
  readonly #executedAtMs = new Map<number, number>();
  /** Members that are about to have executed what brings new rules into force. */
  readonly #changing = new Set<MemberIndex>();
  #graceFrom: number | undefined;

  constructor(firstRules = 1) {
    if (firstRules >= LEASE_GRACE_RULES) this.#graceFrom = 1;
  }

  /** The instance with which the rule came into force that leases end a moment after their time, if it did. */
  get graceFrom(): number | undefined {
    return this.#graceFrom;
  }

  /** True time at which a correct member had first executed an instance. */
  readonly executedAtMs = (cid: number): number | undefined => this.#executedAtMs.get(cid);

  restarted(member: MemberIndex): void {
    this.#changing.delete(member);
  }

  /** A member executes something that puts these rules in force. */
  rules(member: MemberIndex, rules: number): void {
    if (rules >= LEASE_GRACE_RULES) this.#changing.add(member);
  }

  executed(member: MemberIndex, cid: number, nowMs: number): void {
    if (!this.#executedAtMs.has(cid)) this.#executedAtMs.set(cid, nowMs);
    if (this.#changing.delete(member)) this.#graceFrom ??= cid;
  }

  /** Whether a member's leases are worth a look after this instance. */
  isDue(cid: number): boolean {
    return cid % SIGHTING_INSTANCES === 0;
  }

  see(member: MemberIndex, cid: number, store: StoreView | undefined): void {
    if (store === undefined) return;
    const leases = new Map(store.leases().map((id) => [id, store.leaseTimeToLive(id)!.expiresAtMs]));
    this.sightings.push({ member, cid, leases });
  }
}
