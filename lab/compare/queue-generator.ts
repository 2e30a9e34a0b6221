/**
 * Random calls of the Lock and Election services. Each Lock and Campaign has a new name: one that had to wait would stop the
 * comparison, whose writes go one by one.
 */
import type { Prng } from "../../src/base/prng.ts";
import type { SymbolicMessage } from "./operation.ts";
import type { CallName } from "./rpcs.ts";

/** Of their own, for etcd renews them at some moment after such a call. */
const LEASES = [2000, 2001, -26];

export class QueueGenerator {
  #count = 0;

  next(random: Prng): readonly [CallName, SymbolicMessage] {
    const isNew = this.#count === 0 || random.chance(0.3);
    const number = isNew ? ++this.#count : Math.max(1, this.#count - random.below(3));
    const id = LEASES[number % LEASES.length]!;
    const name = `queue-${number}`;
    const key = `${name}/${id.toString(16)}`;
    const lease = { $lease: "id", number: id } as const;
    const value = random.pick(["", "a", "b"]);
    if (isNew) return random.chance(0.4) ? ["lock", { name, lease }] : ["campaign", { name, lease, value }];
    const rev = { $revision: "key", key, delta: random.chance(0.1) ? 1 : 0 } as const;
    const leader = random.chance(0.05) ? undefined : { name, key, rev, lease };
    return random.pick<readonly [CallName, SymbolicMessage]>([
      ["leaseGrant", { ID: lease, TTL: 5000 }],
      [random.chance(0.2) ? "leaseRevoke" : "leaseKeepAlive", { ID: lease }],
      ["unlock", { key }],
      ["leader", { name }],
      ["observe", { name }],
      ["proclaim", { leader, value }],
      ["resign", { leader }],
    ]);
  }
}
