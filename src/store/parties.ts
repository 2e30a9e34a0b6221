/** Whose the masters are, and when enough of them agree on a document. */
import { equalBytes } from "../base/bytes.ts";
import type { Authors } from "./authors.ts";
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

/** Whose the authors are, for one state of both: under rules each put asks that a dozen times. */
export class AuthorParties {
  readonly #parties: Parties;
  readonly #edition: number;
  readonly #masters: readonly (Master | undefined)[];
  readonly #authors = new Map<string, number[]>();
  readonly #votes = new Map<string, number>();

  constructor(parties: Parties, authors: Authors) {
    this.#parties = parties;
    this.#edition = authors.edition;
    this.#masters = Array.from({ length: authors.count + 1 }, (_, author) => {
      const member = authors.memberOf(author);
      return member === undefined ? undefined : parties.masters.get(member);
    });
    for (const [author, master] of this.#masters.entries()) {
      if (master !== undefined) this.#authors.set(master.party, [...this.authorsOf(master.party), author]);
    }
    for (const party of parties.voters) this.#votes.set(party, (this.#votes.get(party) ?? 0) + 1);
  }

  isOf(parties: Parties, { edition }: Authors): boolean {
    return parties === this.#parties && edition === this.#edition;
  }

  masterOf(author: number): Master | undefined {
    return this.#masters[author];
  }

  authorsOf(party: string): readonly number[] {
    return this.#authors.get(party) ?? [];
  }

  /** Its part of all votes. */
  partOf(party: string): number {
    return (this.#votes.get(party) ?? 0) / this.#parties.voters.length;
  }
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
