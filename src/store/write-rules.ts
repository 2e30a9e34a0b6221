/**
 * Which party may change which keys, where masters belong to parties that do not trust each other: a text with a rule a line, a
 * pattern and who may change what it matches. `*` in a pattern is one part of a path, and a `/` at its end stands for all below.
 * Of the patterns that match the longest counts; what none matches nobody may change. Lines that begin with `label` are about what
 * stands in objects (label-rules.ts).
 */
import { RULES_SIZE_MAX_BYTES } from "../base/limits.ts";
import { isObjectNamed } from "./kubernetes-object.ts";
import { isLabelLine, LabelRules } from "./label-rules.ts";

const RULES_MAX = 1_000;
/** Of those with a `*`: all of them are looked at for each key. */
const WILD_RULES_MAX = 64;
const PATTERN_LENGTH_MAX = 512;
/**
 * A deletion must be known for as long as who made it holds the key; what is younger than HISTORY_KEPT_MS no party can compact
 * away.
 */
const HOLD_MAX_SECONDS = 240;
/** kube-apiserver compacts what is five minutes old. */
export const HISTORY_KEPT_MS: number = HOLD_MAX_SECONDS * 1_000;
const CLAIMS_MAX = 1_000_000;
/** The first rules of execution with `objects`, and with `only` behind `claim` or `hold`; and the first with `label`. */
const OBJECT_RULES = 10;
export const LABEL_RULES = 12;

/** Votes of the parties, and what they have agreed on (permits.ts). */
export const OWN_PREFIX = "/kmmr/";

export type Permission =
  /** Who created the key, until it is gone; each party may have so many of them, where that is said. */
  | { readonly type: "claim"; readonly keysMax: number | undefined }
  /** Who wrote or deleted it last; others after so long without a write of theirs. */
  | { readonly type: "hold"; readonly durationMs: number }
  | { readonly type: "any" }
  | { readonly type: "none" };

export interface Rule {
  readonly pattern: string;
  /** As it stands in the text, without what is behind `#`. */
  readonly text: string;
  readonly permission: Permission;
  /** Those behind `only`, beside whom nobody has the permission. `only` by itself is `any` for them. */
  readonly parties: ReadonlySet<string> | undefined;
  /** Whether each value has to be a Kubernetes object that is named as its key is: see `fitsRule`. */
  readonly isOfObjects: boolean;
}

/** Whether the rule's permission is one for this party. */
export function isFor({ parties }: Rule, party: string | undefined): boolean {
  return parties === undefined || (party !== undefined && parties.has(party));
}

/** Whether a value may stand at a key that the rule matches. An object's key ends in its namespace, if it has one, and its name; it lies right below a pattern for a tree. */
export function fitsRule({ pattern, isOfObjects }: Rule, key: string, value: Uint8Array): boolean {
  if (!isOfObjects) return true;
  const count = pattern.split("/").length;
  const parts = key.split("/", count + 1);
  return parts.length === count && isObjectNamed(value, parts[count - 2] ?? "", parts[count - 1]!);
}

/** What is wrong with a text. */
export class RulesTextError extends Error {
  override name = "RulesTextError";
  constructor(line: number, what: string) {
    super(`line ${line}: ${what}`);
  }
}

interface WildRule {
  readonly rule: Rule;
  /** Of all patterns with a `*` that match a key, the one with the lowest counts: the longest. */
  readonly rank: number;
}

export class WriteRules {
  readonly all: readonly Rule[];
  /** Whether some keys are held by who wrote them last, so that agreed time has to go on. */
  readonly hasHolds: boolean;
  /** They count for keys under a rule with `objects`. */
  readonly labels: LabelRules;
  /** Masters that execute by earlier rules than these cannot read all its words. */
  readonly executionRulesMin: number;
  /** Those for one key, and the lengths of these: to hash a key takes longer than all else here. */
  readonly #exact = new Map<string, Rule>();
  readonly #exactLengths: ReadonlySet<number>;
  /** Those for all below a path, by that path, and the lengths of those, the longest first. */
  readonly #trees = new Map<string, Rule>();
  readonly #treeLengths: readonly number[];
  /** The one that was found last: the next key mostly begins alike, which is seen without a hash. */
  #lastTree: Rule | undefined;
  /** By what stands before the first `*`, and the lengths of that: most keys begin otherwise, and that is soon seen. */
  readonly #wild = new Map<string, WildRule[]>();
  readonly #headLengths: readonly number[];

  constructor(rules: readonly Rule[], labels: LabelRules) {
    this.all = rules;
    this.labels = labels;
    this.hasHolds = rules.some(({ permission }) => permission.type === "hold");
    const hasObjectsOrLists = rules.some(
      ({ isOfObjects, permission, parties }) =>
        isOfObjects || (parties !== undefined && permission.type !== "any"),
    );
    this.executionRulesMin = labels.names.length > 0 ? LABEL_RULES : hasObjectsOrLists ? OBJECT_RULES : 0;
    const wild: Rule[] = [];
    for (const rule of rules) {
      if (rule.pattern.includes("*")) wild.push(rule);
      else if (rule.pattern.endsWith("/")) this.#trees.set(rule.pattern, rule);
      else this.#exact.set(rule.pattern, rule);
    }
    this.#exactLengths = new Set([...this.#exact.keys()].map(({ length }) => length));
    const lengths = new Set([...this.#trees.keys()].map(({ length }) => length));
    this.#treeLengths = [...lengths].sort((a, b) => b - a);
    wild.sort((a, b) => b.pattern.length - a.pattern.length || (a.pattern < b.pattern ? 1 : -1));
    for (const [rank, rule] of wild.entries()) {
      const head = rule.pattern.slice(0, rule.pattern.indexOf("*"));
      const others = this.#wild.get(head);
      if (others === undefined) this.#wild.set(head, [{ rule, rank }]);
      else others.push({ rule, rank });
    }
    this.#headLengths = [...new Set([...this.#wild.keys()].map(({ length }) => length))];
  }

  /** The rule that counts for a key; undefined where there is none, and so nobody may change it. */
  ruleFor(key: string): Rule | undefined {
    const exact = this.#exactLengths.has(key.length) ? this.#exact.get(key) : undefined;
    const plain = exact ?? this.#treeOf(key);
    const wild = this.#wildOf(key);
    if (plain === undefined || wild === undefined) return plain ?? wild;
    return wild.pattern.length > plain.pattern.length ? wild : plain;
  }

  #wildOf(key: string): Rule | undefined {
    let first: WildRule | undefined;
    for (const length of this.#headLengths) {
      if (length > 0 && key[length - 1] !== "/") continue;
      const found = this.#wild.get(key.slice(0, length))?.find(({ rule }) => matches(rule.pattern, key));
      if (found !== undefined && (first === undefined || found.rank < first.rank)) first = found;
    }
    return first?.rule;
  }

  #treeOf(key: string): Rule | undefined {
    for (const length of this.#treeLengths) {
      if (key[length - 1] !== "/") continue;
      const last = this.#lastTree;
      if (last?.pattern.length === length && key.startsWith(last.pattern)) return last;
      const rule = this.#trees.get(key.slice(0, length));
      if (rule === undefined) continue;
      this.#lastTree = rule;
      return rule;
    }
    return undefined;
  }
}

/** Whether a pattern with `*` in it matches, part by part. */
function matches(pattern: string, key: string): boolean {
  let at = 0;
  let from = 0;
  for (;;) {
    const slash = pattern.indexOf("/", from);
    const part = pattern.slice(from, slash < 0 ? undefined : slash);
    const end = key.indexOf("/", at);
    const isLast = slash < 0;
    if (isLast && part === "") return true;
    if (isLast !== end < 0) return false;
    const isSame = part === "*" ? end !== at && at < key.length : isPartAt(key, at, end, part);
    if (!isSame || isLast) return isSame;
    at = end + 1;
    from = slash + 1;
  }
}

function isPartAt(key: string, at: number, end: number, part: string): boolean {
  return (end < 0 ? key.length : end) - at === part.length && key.startsWith(part, at);
}

/** Reads a text; one without rules gives undefined. Throws RulesTextError. */
export function parseWriteRules(text: string): WriteRules | undefined {
  if (text.length > RULES_SIZE_MAX_BYTES)
    throw new RulesTextError(1, `more than ${RULES_SIZE_MAX_BYTES} bytes`);
  const rules = new Map<string, Rule>();
  const lines = text.split("\n");
  const labels = new LabelRules();
  let labelLine = 0;
  let wildCount = 0;
  for (let i = 0; i < lines.length; i++) {
    const words = wordsOf(lines[i]!);
    if (words.length === 0) continue;
    if (isLabelLine(words)) {
      labelLine = i + 1;
      const problem = labels.add(words);
      if (problem !== undefined) throw new RulesTextError(labelLine, problem);
      continue;
    }
    const rule = readRule(words, i + 1);
    if (rules.has(rule.pattern))
      throw new RulesTextError(i + 1, `there is a rule for ${rule.pattern} already`);
    rules.set(rule.pattern, rule);
    if (rule.pattern.includes("*")) wildCount += 1;
    if (rules.size > RULES_MAX) throw new RulesTextError(i + 1, `more than ${RULES_MAX} rules`);
    if (wildCount > WILD_RULES_MAX)
      throw new RulesTextError(i + 1, `more than ${WILD_RULES_MAX} patterns with "*"`);
  }
  const all = [...rules.values()];
  if (labelLine > 0 && !all.some(({ isOfObjects }) => isOfObjects))
    throw new RulesTextError(
      labelLine,
      `labels are looked at only under a rule with "objects", and there is none`,
    );
  return rules.size === 0 ? undefined : new WriteRules(all, labels);
}

/** A `#` begins a comment at the beginning of a word only: keys may have one inside. */
function wordsOf(line: string): string[] {
  const words = line.split(/[ \t\r]+/).filter((word) => word !== "");
  const comment = words.findIndex((word) => word.startsWith("#"));
  return comment < 0 ? words : words.slice(0, comment);
}

function readRule(words: readonly string[], line: number): Rule {
  const pattern = words[0]!;
  const isOfObjects = words[1] === "objects";
  const terms = words.slice(isOfObjects ? 2 : 1);
  const only = ["only", "claim", "hold"].includes(terms[0] ?? "") ? terms.indexOf("only") : -1;
  const [kind, ...rest] = only === 0 ? ["any"] : only < 0 ? terms : terms.slice(0, only);
  const parties = only < 0 ? undefined : new Set(terms.slice(only + 1));
  if (parties?.size === 0) throw new RulesTextError(line, `"only" needs the names of parties`);
  if (pattern.length > PATTERN_LENGTH_MAX) {
    throw new RulesTextError(line, `a pattern of more than ${PATTERN_LENGTH_MAX} bytes`);
  }
  if (pattern.split("/").some((part) => part.includes("*") && part !== "*")) {
    throw new RulesTextError(line, `"*" stands for a whole part of a path, between two "/"`);
  }
  if (pattern.startsWith(OWN_PREFIX))
    throw new RulesTextError(line, `what is below ${OWN_PREFIX} has rules of its own`);
  return {
    pattern,
    text: words.join(" "),
    permission: readPermission(kind, rest, line),
    parties,
    isOfObjects,
  };
}

function readPermission(kind: string | undefined, rest: readonly string[], line: number): Permission {
  const none = (permission: Permission) => {
    if (rest.length > 0) throw new RulesTextError(line, `nothing may stand behind "${kind}"`);
    return permission;
  };
  switch (kind) {
    case "claim":
      return {
        type: "claim",
        keysMax: rest.length === 0 ? undefined : readNumber(rest, CLAIMS_MAX, "keys", line),
      };
    case "hold":
      return { type: "hold", durationMs: 1_000 * readNumber(rest, HOLD_MAX_SECONDS, "seconds", line) };
    case "any":
    case "none":
      return none({ type: kind });
    default:
      throw new RulesTextError(line, `behind the pattern stands "only", "claim", "hold", "any" or "none"`);
  }
}

function readNumber([word, ...rest]: readonly string[], max: number, what: string, line: number): number {
  const number = /^[1-9]\d{0,8}$/.test(word ?? "") && rest.length === 0 ? Number(word) : 0;
  if (number < 1 || number > max)
    throw new RulesTextError(line, `one number of ${what} from 1 to ${max} is missing`);
  return number;
}
