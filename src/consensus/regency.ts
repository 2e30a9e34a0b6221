/** The regency that a member is in: by whose authority, and what its SYNC has settled. leader-change.ts moves it on. */
import { assert } from "../base/assert.ts";
import type { Hasher } from "../base/crypto.ts";
import { type AuthorityCertificate, encodeAuthority } from "./messages.ts";
import type { BallotClaim } from "./selection.ts";

/** What the SYNC of a regency settles. */
export interface SyncState {
  /** The SYNC message, for members that missed it. */
  readonly message: Uint8Array;
  /** Instances after the highest certified decision for which a claim binds the value. */
  readonly bindings: ReadonlyMap<number, BallotClaim>;
  /** For each of those, members whose reports name the value: f + 1 at most. Of so many one is correct; with fewer the leader has it, or trusts the claim. */
  readonly holders: ReadonlyMap<number, readonly number[]>;
  /** The highest of those instances; 0 for none. */
  readonly lastBound: number;
}

export class Regency {
  readonly #hasher: Hasher;
  #authority: AuthorityCertificate | undefined;
  #authorityHash: Uint8Array;
  #sync: SyncState | undefined;
  #installedAtMs = 0;
  #readyAtMs = 0;
  #hasDecided = false;

  /** Begins in regency 1, whose authority is the view with this digest. */
  constructor(hasher: Hasher, viewDigest: Uint8Array) {
    this.#hasher = hasher;
    this.#authorityHash = viewDigest;
  }

  get number(): number {
    return this.#authority?.regency ?? 1;
  }

  /** The STOPs of a quorum; undefined in regency 1. */
  get authority(): AuthorityCertificate | undefined {
    return this.#authority;
  }

  /** What the leader's proposals name. */
  get authorityHash(): Uint8Array {
    return this.#authorityHash;
  }

  get sync(): SyncState | undefined {
    return this.#sync;
  }

  /** Whether its SYNC is not there yet. Regency 1 needs none. */
  get isSyncing(): boolean {
    return this.#authority !== undefined && this.#sync === undefined;
  }

  get installedAtMs(): number {
    return this.#installedAtMs;
  }

  /** When the last leader could begin that did. */
  get readyAtMs(): number {
    return this.#readyAtMs;
  }

  /** Whether its leader has brought about a decision. */
  get hasDecided(): boolean {
    return this.#hasDecided;
  }

  /** Enters the regency of a checked certificate. */
  install(authority: AuthorityCertificate, nowMs: number): void {
    this.#authorise(authority);
    this.#sync = undefined;
    this.#installedAtMs = nowMs;
    this.#hasDecided = false;
  }

  /** Takes its checked SYNC. Of the certificates that one regency can have, the leader's counts from now on. */
  synchronise(authority: AuthorityCertificate, sync: SyncState, nowMs: number): void {
    assert(authority.regency === this.number, "a SYNC is of the installed regency");
    this.#authorise(authority);
    this.#sync = sync;
    this.#readyAtMs = nowMs;
  }

  /** The process has started: the leader is not to blame for the time before. */
  resume(nowMs: number): void {
    this.#installedAtMs = this.#readyAtMs = nowMs;
    this.#hasDecided = true;
  }

  noteDecision(): void {
    this.#hasDecided = true;
  }

  #authorise(authority: AuthorityCertificate): void {
    this.#authority = authority;
    this.#authorityHash = this.#hasher.hash(encodeAuthority(authority));
  }
}
