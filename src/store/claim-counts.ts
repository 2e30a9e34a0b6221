/** How many keys each party has under the rules that bound its claims (`claim 100`). */
import type { KeyEntry, KeyIndex } from "./key-index.ts";
import type { Rule, WriteRules } from "./write-rules.ts";

type OwnedKey = Pick<KeyEntry, "key" | "owner">;

export class ClaimCounts {
  #rules: WriteRules | undefined;
  /** How many keys there are under each of those rules, by who created them. */
  readonly #owned = new Map<Rule, Map<number, number>>();
  /** How many more the operation that is executed claims. */
  readonly #claimed = new Map<Rule, number>();

  /** These rules are in force from now on, over these keys. */
  recount(rules: WriteRules | undefined, index: KeyIndex): void {
    this.#rules = rules;
    this.#owned.clear();
    for (const rule of rules?.all ?? []) {
      const { permission } = rule;
      if (permission.type === "claim" && permission.keysMax !== undefined) this.#owned.set(rule, new Map());
    }
    if (this.#owned.size === 0) return;
    index.scan("", undefined, (entry) => {
      this.created(entry);
      return true;
    });
  }

  /** There is a key that was not there. */
  created(key: OwnedKey): void {
    this.#note(key, 1);
  }

  /** A key is deleted. */
  gone(key: OwnedKey): void {
    this.#note(key, -1);
  }

  #note({ key, owner }: OwnedKey, change: number): void {
    if (this.#owned.size === 0) return;
    const rule = this.#rules!.ruleFor(key);
    const counts = rule && this.#owned.get(rule);
    counts?.set(owner, (counts.get(owner) ?? 0) + change);
  }

  /** Forgets what the operation before claimed. */
  beginOperation(): void {
    if (this.#claimed.size > 0) this.#claimed.clear();
  }

  /** The operation claims one more key under a rule with a bound. Gives how many its party would have then. */
  claim(rule: Rule, isOwn: (owner: number) => boolean): number {
    let count = (this.#claimed.get(rule) ?? 0) + 1;
    this.#claimed.set(rule, count);
    for (const [owner, owned] of this.#owned.get(rule)!) if (isOwn(owner)) count += owned;
    return count;
  }
}
