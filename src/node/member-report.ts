/** What a member says of itself to whoever runs it. */
import type { Replica } from "../replica/replica.ts";

export interface MemberReport {
  /** Whether it answers clients. */
  readonly serving: boolean;
  /** Name of the leader, null while none is known. */
  readonly leader: string | null;
  readonly regency: number;
  /** Masters against which it has a proof, what they did, and who found it. */
  readonly caught: { readonly master: string; readonly what: string; readonly by: string }[];
}

export function reportOf(
  replica: Replica,
  serving: boolean,
  nameOf: (member: number) => string,
): MemberReport {
  const { leader, regency, cluster } = replica;
  return {
    serving,
    leader: leader === undefined ? null : nameOf(leader),
    regency,
    caught: cluster.convictions.records.map(({ member, what, by }) => ({
      master: nameOf(member),
      what,
      by: nameOf(by),
    })),
  };
}
