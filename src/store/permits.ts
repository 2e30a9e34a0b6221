/**
 * Whether the party whose operation is executed may change a key, and what the parties agree on by voting.
 *
 * Each party has its vote on a document at `/kmmr/<document>/<party>`, which only it can write. What a quorum has put alike
 * stands at `/kmmr/<document>` from then on. `/kmmr/rules` says who may change all other keys (write-rules.ts); without it all
 * may change all.
 */
import { toByteString } from "../base/bytes.ts";
import { REQUEST_SIZE_BYTES_MAX, RULES_SIZE_MAX_BYTES } from "../base/limits.ts";
import type { Authors } from "./authors.ts";
import { ClaimCounts } from "./claim-counts.ts";
import type { KeyEntry } from "./key-index.ts";
import type { Keyspace } from "./keyspace.ts";
import { readingCostOf } from "./kubernetes-object.ts";
import type { Lease } from "./lease-book.ts";
import { AuthorParties, isNewlyAgreed, type Master, type Parties } from "./parties.ts";
import { LEASE_COST_BYTES, shareOf } from "./size-book.ts";
import type { PutRequest } from "./types.ts";
import {
  fitsRule,
  HISTORY_KEPT_MS,
  isFor,
  LABEL_RULES,
  OWN_PREFIX,
  parseWriteRules,
  type Rule,
  RulesTextError,
  type WriteRules,
} from "./write-rules.ts";

export const RULES_KEY = `${OWN_PREFIX}rules`;
/** No key: what a rule calls etcd's users and roles. */
const USERS = "/etcd/users";
const DOCUMENT = /^\/kmmr\/([\w.-]{1,64})\/([\w.-]{1,253})$/;
/** A party without room may vote on the rules until it has so many votes that are not compacted. */
const RESERVED_VOTES = 16;
/** The first rules of execution that close the ways round the parties' rules. */
const STRICT_RULES = 8;
/** The first with `objects`, `claim` and `hold` for some, places in decimal, each owner's leases apart, no key changed twice, void votes, and root's roles free. */
const STRICTER_RULES = 10;
/** The first by which the leases of one owner end at a bounded pace, and the parts of his transactions are counted. */
export const PACED_RULES = 13;

/** A document that a quorum has voted for. */
export interface Agreed {
  readonly key: string;
  readonly value: Uint8Array;
}

export class Permits {
  parties: Parties = { masters: new Map(), voters: [], quorum: 1 };
  /** Agreed time of the first batch after a time in which nothing could be ordered. */
  resumedAtMs = 0;
  /** The rules of execution that all members go by. Part of the replicated state, which the replica keeps. */
  executionRules: number = Number.POSITIVE_INFINITY;
  readonly claims: ClaimCounts = new ClaimCounts();
  readonly #space: Keyspace;
  readonly #authors: Authors;
  #known: AuthorParties | undefined;
  #rules: WriteRules | undefined;
  /** Documents on which the operation that is executed has a vote. */
  readonly #voted = new Set<string>();
  /** How many of its objects were read. */
  #objectCount = 0;
  /** Bytes of the votes that stand, by their author. */
  readonly #voteBytes = new Map<number, number>();
  /** Of those that a restore has left without an author, by the party that alone can delete them. */
  readonly #restoredBytes = new Map<string, number>();
  /** Operations of each party that were denied since this master started. No part of the state. */
  readonly #denied = new Map<string, number>();

  constructor(space: Keyspace, authors: Authors) {
    this.#space = space;
    this.#authors = authors;
  }

  get rules(): WriteRules | undefined {
    return this.#rules;
  }

  get isStrict(): boolean {
    return this.executionRules >= STRICT_RULES;
  }

  get isStricter(): boolean {
    return this.executionRules >= STRICTER_RULES;
  }

  /** Whether reading objects is work that their author pays for; and then his debt has a bound. */
  get paysForObjects(): boolean {
    return this.executionRules >= LABEL_RULES;
  }

  /** Whether no party can take all masters' time by leases that end together (lease-terms.ts), or by long transactions. */
  get isPaced(): boolean {
    return this.executionRules >= PACED_RULES && this.#rules !== undefined;
  }

  /** Takes up the rules that stand in the state. */
  load(): void {
    const entry = this.#space.live(RULES_KEY);
    this.#rules = undefined;
    this.claims.recount(this.#rules, this.#space.index);
    this.#voteBytes.clear();
    this.#restoredBytes.clear();
    this.#space.index.scan(OWN_PREFIX, `${OWN_PREFIX.slice(0, -1)}0`, (vote) => {
      this.countVote(vote, 1);
      return true;
    });
    // Only a text of rules was ever put there: this one is damaged, and the others have the right one.
    if (entry !== undefined && !this.#takeRules(this.#space.value(entry))) this.#space.damagedCount++;
  }

  /** A version becomes the newest of a key that exists (1), or is that no longer (-1). */
  countVote(version: Pick<KeyEntry, "key" | "sizeBytes" | "author">, sign: 1 | -1): void {
    const { key, author } = version;
    if (!key.startsWith(OWN_PREFIX)) return;
    this.#voteBytes.set(author, (this.#voteBytes.get(author) ?? 0) + sign * shareOf(version));
    const party = author === 0 ? DOCUMENT.exec(key)?.[2] : undefined;
    if (party === undefined) return;
    this.#restoredBytes.set(party, (this.#restoredBytes.get(party) ?? 0) + sign * shareOf(version));
  }

  get #whose(): AuthorParties {
    if (!this.#known?.isOf(this.parties, this.#authors)) this.#known = undefined;
    return (this.#known ??= new AuthorParties(this.parties, this.#authors));
  }

  /** The master that records and leases name by this number; undefined for nobody. */
  masterOf(author: number): Master | undefined {
    return this.#whose.masterOf(author);
  }

  partyOf(author: number): string | undefined {
    return this.masterOf(author)?.party;
  }

  get #party(): string | undefined {
    return this.partyOf(this.#space.origin.author);
  }

  /** Whether what this author made is of the party whose operation is executed. */
  #isOwn(author: number): boolean {
    const party = this.partyOf(author);
    return party !== undefined && party === this.#party;
  }

  /** Whether the author of the operation that is executed may put or delete the key. */
  mayChange(key: string): boolean {
    if (key.startsWith(OWN_PREFIX)) return this.#isOwnVote(key);
    if (this.#rules === undefined) return true;
    const rule = this.#rules.ruleFor(key);
    return rule !== undefined && this.#allows(rule, key);
  }

  /** The same for a put, whose value the rule may judge, too: one that is kept unseen fits none. */
  mayPut({ key, value }: PutRequest): boolean {
    if (this.#rules === undefined || key.startsWith(OWN_PREFIX)) return this.mayChange(key);
    const rule = this.#rules.ruleFor(key);
    if (rule === undefined || !this.#allows(rule, key)) return false;
    if (!rule.isOfObjects) return true;
    const cost = readingCostOf(value, this.#objectCount++ === 0);
    const isPaid = !this.paysForObjects || this.#space.work.take(0, cost);
    return isPaid && fitsRule(rule, key, value) && this.#rules.labels.allow(this.#party ?? "", value);
  }

  /** The same for a deletion: all may clear away the votes of a party that has left, and who may claim, the claims of one that may no longer. */
  mayDelete(key: string): boolean {
    if (this.mayChange(key)) return true;
    if (key.startsWith(OWN_PREFIX)) return this.hasLeft(DOCUMENT.exec(key)?.[2]);
    const rule = this.#rules?.ruleFor(key);
    const owner = this.partyOf(this.#space.live(key)?.owner ?? 0);
    return (
      rule?.permission.type === "claim" &&
      isFor(rule, this.#party) &&
      owner !== undefined &&
      !isFor(rule, owner)
    );
  }

  /** Whether the party has no master any more: what only it may remove would take room for ever. */
  hasLeft(party: string | undefined): boolean {
    return this.isStrict && party !== undefined && !this.parties.voters.includes(party);
  }

  /** Whether it may attach keys to the lease, keep it alive and end it. */
  mayUse({ owner }: Pick<Lease, "owner">): boolean {
    return this.#rules === undefined || this.#isOwn(owner);
  }

  /**
   * Whether a put that a transaction passes over is of a place in a lock's queue, `<lock>/<lease>`, that another party has made.
   * etcd's clients would take that key for their own; two that were made in one revision would both hold the lock.
   */
  isForgedPlace({ key, lease }: PutRequest): boolean {
    if (!this.isStrict || this.#rules === undefined || lease === 0n) return false;
    // npm's etcd3 writes the lease in decimal.
    const isPlace = key.endsWith(`/${lease.toString(16)}`) || (this.isStricter && key.endsWith(`/${lease}`));
    const entry = isPlace ? this.#space.live(key) : undefined;
    return entry !== undefined && !this.#isOwn(entry.owner);
  }

  /** Whether this is a vote on the rules that needs no room: only other rules may let the party make some. */
  hasReserveFor({ key, value, ignoreValue }: PutRequest): boolean {
    if (!this.isStrict || key !== `${RULES_KEY}/${this.#party}`) return false;
    if (ignoreValue || value.length > RULES_SIZE_MAX_BYTES) return false;
    // Two numbers for each version but the newest; the first is its revision.
    const oldest = this.#space.index.get(key)?.history?.at(-2 * (RESERVED_VOTES - 1));
    return oldest === undefined || oldest <= this.#space.compactRevision;
  }

  /**
   * Whether it may change users and roles, or have clients asked who they are: it could shut everybody out. Under rules only who is
   * named by one for that alone.
   */
  mayChangeUsers(): boolean {
    if (this.#rules === undefined) return true;
    const rule = this.#rules.ruleFor(USERS);
    return rule?.pattern === USERS && this.#allows(rule, USERS);
  }

  #isOwnVote(key: string): boolean {
    const [, document, party] = DOCUMENT.exec(key) ?? [];
    if (document === undefined || party !== this.#party) return false;
    // A learner chooses the master that hands its request in.
    if (this.isStrict && this.#space.isReadByAll) return false;
    this.#voted.add(document);
    return true;
  }

  #allows(rule: Rule, key: string): boolean {
    if (!isFor(rule, this.#party)) return false;
    const { permission } = rule;
    switch (permission.type) {
      case "any":
        return true;
      case "none":
        return false;
      case "claim": {
        const entry = this.#space.live(key);
        if (entry !== undefined) return this.#isOwn(entry.owner);
        return (
          permission.keysMax === undefined ||
          this.claims.claim(rule, (owner) => this.#isOwn(owner)) <= permission.keysMax
        );
      }
      case "hold": {
        const entry = this.#space.index.get(key);
        // Who is off the list could else hold it once more, by ending its lease.
        if (entry?.tombstone === true && !isFor(rule, this.partyOf(entry.author))) return true;
        return this.#isFree(entry, permission.durationMs);
      }
    }
  }

  /** Whether nobody else holds a key whose newest version this is, or a deletion that compaction has not passed. */
  #isFree(entry: KeyEntry | undefined, durationMs: number): boolean {
    const { compactRevision, origin, work } = this.#space;
    if (entry === undefined || (entry.tombstone && entry.modRevision <= compactRevision)) return true;
    // What ended with its lease nobody holds.
    if (entry.author === 0 || this.#isOwn(entry.author)) return true;
    if (!work.take(1, entry.sizeBytes)) return false;
    const { timeMs } = this.#space.record(entry.modRevision, entry.sub);
    return origin.timeMs >= Math.max(timeMs, this.resumedAtMs) + durationMs;
  }

  /** Whether its operation may take the history up to this revision from the others. */
  mayCompact(revision: number): boolean {
    // Nothing made the first revision.
    if (this.#rules === undefined || revision <= 1) return true;
    const { origin, work } = this.#space;
    // The size of the record is not known before it is read, which may be twice.
    if (this.isStrict && !work.take(1, 2 * REQUEST_SIZE_BYTES_MAX)) return false;
    const timeMs = this.#space.timeOf(revision);
    // A deletion may hold a key for that time after a pause, too.
    const resumedAtMs = this.#rules.hasHolds ? this.resumedAtMs : 0;
    const keptSinceMs = Math.max(timeMs, resumedAtMs);
    return keptSinceMs <= origin.timeMs - HISTORY_KEPT_MS;
  }

  /**
   * Whether the party whose operation is executed has used up its share of the quota. That bounds its votes also while there are no rules:
   * nobody else can ever delete them.
   */
  hasUsedUp(quotaBytes: number): boolean {
    const isBound = this.#rules !== undefined || (this.isStrict && this.hasVotes);
    const party = isBound ? this.#party : undefined;
    if (party === undefined) return false;
    const { usedBytes, part } = this.shareOf(party);
    return usedBytes >= quotaBytes * part;
  }

  /** How much of its share the party of this master has used: from 1 on its puts are refused. 0 where no rules are in force. */
  usedOfShare(memberId: bigint, quotaBytes: number): number {
    const party = this.#rules === undefined ? undefined : this.parties.masters.get(memberId)?.party;
    if (party === undefined) return 0;
    const { usedBytes, part } = this.shareOf(party);
    return part > 0 ? usedBytes / (quotaBytes * part) : 0;
  }

  /** Whether its leases and votes fill its share. Also without rules: once there are some, nobody else can end them. */
  hasAllLeases(quotaBytes: number): boolean {
    const party = this.#party;
    if (!this.isStrict || party === undefined) return false;
    let bytes = this.#restoredBytes.get(party) ?? 0;
    for (const author of this.#whose.authorsOf(party)) {
      bytes += this.#space.leases.countOf(author) * LEASE_COST_BYTES + (this.#voteBytes.get(author) ?? 0);
    }
    return bytes >= quotaBytes * this.#whose.partOf(party);
  }

  /** What a party's keys, leases and changes take, and the part of the quota that it may use: as many as it has votes. */
  shareOf(party: string): { readonly usedBytes: number; readonly part: number } {
    const { sizes, leases } = this.#space;
    let usedBytes = this.isStrict ? (this.#restoredBytes.get(party) ?? 0) : 0;
    for (const author of this.#whose.authorsOf(party)) {
      usedBytes += sizes.bytesOf(author) + leases.countOf(author) * LEASE_COST_BYTES;
    }
    return { usedBytes, part: this.#whose.partOf(party) };
  }

  /** The operation that is executed was denied. */
  noteDenied(): void {
    const party = this.#party;
    if (party !== undefined) this.#denied.set(party, this.deniedOf(party) + 1);
  }

  /** How many operations of the party this master has denied since it started. */
  deniedOf(party: string): number {
    return this.#denied.get(party) ?? 0;
  }

  // ---- votes

  /** Forgets what the operation before wanted. */
  beginOperation(): void {
    if (this.#voted.size > 0) this.#voted.clear();
    this.#objectCount = 0;
    this.claims.beginOperation();
  }

  /** Whether the operation that was just executed has voted, so that `takeAgreed` may have something. */
  get hasVotes(): boolean {
    return this.#voted.size > 0;
  }

  /** What a quorum agrees on since that operation, and did not before. */
  takeAgreed(): Agreed[] {
    const agreed: Agreed[] = [];
    for (const document of this.#voted) {
      const key = OWN_PREFIX + document;
      const vote = this.#space.live(`${key}/${this.#party}`);
      if (vote === undefined) continue;
      const value = this.#space.value(vote);
      if (!isNewlyAgreed(this.#space, this.parties, key, value, (party) => this.isVoid(key, party))) continue;
      if (key !== RULES_KEY || this.#takeRules(value, this.executionRules)) agreed.push({ key, value });
    }
    this.#voted.clear();
    return agreed;
  }

  /**
   * Whether the party's vote on the document at `key` is from before the last agreement or a restore, or of a master that is gone. An
   * intruder could else leave one at each master that he has had, and who stays after removals could bring old rules back.
   */
  isVoid(key: string, party: string): boolean {
    const vote = this.#space.live(`${key}/${party}`);
    if (!this.isStricter || vote === undefined) return false;
    const master = this.masterOf(vote.author);
    return (
      master === undefined ||
      master.isGone === true ||
      vote.modRevision <= (this.#space.live(key)?.modRevision ?? 0)
    );
  }

  /** False for a text that is none: then what was in force stays so. */
  #takeRules(text: Uint8Array, executionRules = Number.POSITIVE_INFINITY): boolean {
    try {
      const rules = parseWriteRules(toByteString(text));
      if (rules !== undefined && rules.executionRulesMin > executionRules) return false;
      this.#rules = rules;
      this.claims.recount(this.#rules, this.#space.index);
      return true;
    } catch (error) {
      if (error instanceof RulesTextError) return false;
      throw error;
    }
  }
}
