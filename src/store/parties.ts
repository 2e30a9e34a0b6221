/** Whose the masters are, and when enough of them agree on a document. */
import { equalBytes } from "../base/bytes.ts";
import type { Keyspace } from "./keyspace.ts";
import { recordSizeBytes } from "./record.ts";

/** A master, and whose it is. */
export interface Master {
  readonly name: string;
  readonly party: string;
  /** Whether it was removed or replaced. */
  readonly isGone?: boolean;
}

/** Who the parties are: several masters may be of one. */
export interface Parties {
  /** Each master that has, or ever had, a vote, by its member id. */
  readonly masters: ReadonlyMap<bigint, Master>;
  /** The party of each member of the view in force. */
  readonly voters: readonly string[];
  readonly quorum: number;
}

/**
 * Whether a quorum has this value as its vote at `<key>/<party>`, and it does not stand at `key` yet.
 *
 * @param isVoid whether a party's vote has to be cast again
 */
export function isNewlyAgreed(
  space: Keyspace,
  { voters, quorum }: Parties,
  key: string,
  value: Uint8Array,
  isVoid: (party: string) => boolean,
): boolean {
  const alike = new Set(
    [...new Set(voters)].filter((party) => !isVoid(party) && holds(space, `${key}/${party}`, value)),
  );
  return voters.filter((party) => alike.has(party)).length >= quorum && !holds(space, key, value);
}

/** Whether the key has this value. Only one of the same size is read. */
function holds(space: Keyspace, key: string, value: Uint8Array): boolean {
  const entry = space.live(key);
  if (entry === undefined || entry.sizeBytes !== recordSizeBytes(key, value)) return false;
  return equalBytes(space.value(entry), value);
}
