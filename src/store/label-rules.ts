/**
 * Who may give which labels to Kubernetes objects. Programs that share a hub go by labels, whoever made the object: a party that may add
 * any could else add endpoints in another site's name. A line is `label NAME=VALUE`, or `label NAME` for all values without a line,
 * and then `only` with parties, `any` or `none`. Annotations count as labels. Names without a line are free.
 */
import { isPlainLabel, labelsOf, PLAIN_NAME } from "./kubernetes-object.ts";

/** Each label of an object is compared with all of them. */
const NAMES_MAX = 16;
const KEY_PERMISSIONS = ["objects", "only", "claim", "hold", "any", "none"];

export interface LabelRule {
  /** As it stands in the text, without what is behind `#`. */
  readonly text: string;
  /** Undefined for all. */
  readonly parties: ReadonlySet<string> | undefined;
}

/** Whether these words of a line are a rule for a label, and not one for a key that is called so. */
export function isLabelLine([first, second]: readonly string[]): boolean {
  return first === "label" && second !== undefined && !KEY_PERMISSIONS.includes(second);
}

export class LabelRules {
  readonly #names: string[] = [];
  /** By `NAME` or `NAME=VALUE`. */
  readonly #rules = new Map<string, LabelRule>();

  get names(): readonly string[] {
    return this.#names;
  }

  get all(): readonly LabelRule[] {
    return [...this.#rules.values()];
  }

  /** Takes the words of a line, or says what is wrong with them. */
  add(words: readonly string[]): string | undefined {
    const [, label = "", kind, ...parties] = words;
    const [name = "", value = "", ...more] = label.split("=");
    const isPlain = PLAIN_NAME.test(name) && isPlainLabel(value);
    if (!isPlain || more.length > 0 || label.includes("*"))
      return `behind "label" stands NAME=VALUE, or NAME for all values, without "*" or quotes`;
    if (kind === "only" ? parties.length === 0 : (kind !== "any" && kind !== "none") || parties.length > 0)
      return `behind the label stands "only" with the names of parties, "any" or "none"`;
    if (this.#rules.has(label)) return `there is a rule for the label ${label} already`;
    if (!this.#names.includes(name)) this.#names.push(name);
    if (this.#names.length > NAMES_MAX) return `more than ${NAMES_MAX} names of labels`;
    this.#rules.set(label, { text: words.join(" "), parties: kind === "any" ? undefined : new Set(parties) });
    return undefined;
  }

  /** The rule that keeps the party from giving this label, if one does. */
  ruleAgainst(party: string, name: string, value: string): LabelRule | undefined {
    const rule = this.#rules.get(`${name}=${value}`) ?? this.#rules.get(name);
    return rule?.parties?.has(party) === false ? rule : undefined;
  }

  /** Whether the party may give all labels that the object has. */
  allow(party: string, object: Uint8Array): boolean {
    if (this.#names.length === 0) return true;
    const labels = labelsOf(object, this.#names);
    return labels?.every(({ name, value }) => this.ruleAgainst(party, name, value) === undefined) === true;
  }
}
