/** `kmmr rules`: which party may change which keys, and the vote that puts that in force. */
import { readFileSync } from "node:fs";
import { Command } from "commander";
import type { EtcdClient } from "../client/etcd-client.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { kmmrRpcs } from "../gateway/messages/kmmr-api.ts";
import { fileProblem } from "../node/folder.ts";
import { isPlainLabel } from "../store/kubernetes-object.ts";
import { RULES_KEY } from "../store/permits.ts";
import { isFor, parseWriteRules, type Rule, RulesTextError, type WriteRules } from "../store/write-rules.ts";
import { callAny } from "./call-any.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { type OutputFormat, outputOption, withExamples } from "./output-option.ts";
import { formatSize, formatTable } from "./table.ts";
import { type TargetOptions, withTargetOptions } from "./target.ts";

interface RulesOptions extends TargetOptions {
  readonly output: OutputFormat;
}

/** Another party may have written the text: with these a terminal or an editor shows other rules than the masters read. */
const UNSEEN = /(?![\t\n ]|\r\n)[\p{Cc}\p{Z}\p{Default_Ignorable_Code_Point}]/gu;

/** Behind wider gaps the rest of a rule may be off the screen. */
const GAP_COLUMNS_MAX = 64;

/** With "?" for what cannot be seen, for such gaps and, outside comments, for all that is not ASCII: letters of other scripts look the same. */
function plain(text: string): string {
  const lines = text.replace(UNSEEN, "?").split("\n");
  const masked = lines.map((line) => {
    const rule = line.split(/(?:^|[\t ])#/, 1)[0]!;
    const words = rule.trimEnd();
    const narrowed = (gap: string) =>
      gap.replaceAll("\t", " ".repeat(8)).length > GAP_COLUMNS_MAX ? " ? " : gap;
    return words.replace(/\P{ASCII}/gu, "?").replace(/[\t ]+/g, narrowed) + line.slice(words.length);
  });
  return masked.join("\n");
}

/** The text of a file as the store has it, and its rules. */
function readRules(file: string): { readonly text: string; readonly rules: WriteRules | undefined } {
  try {
    const text = readFileSync(file, "latin1");
    const lines = toText(text).split("\n");
    const odd = plain(toText(text))
      .split("\n")
      .findIndex((line, i) => line !== lines[i]);
    if (odd >= 0)
      throw new RulesTextError(
        odd + 1,
        `a character that cannot be seen or is not ASCII (cat -v shows it), or a gap of more than ${GAP_COLUMNS_MAX} columns`,
      );
    return { text, rules: parseWriteRules(text) };
  } catch (error) {
    const problem = error instanceof RulesTextError ? error.message : fileProblem(error);
    throw new CommandError(`${file}: ${problem}`, ExitCode.usage);
  }
}

async function readKey(client: EtcdClient, key: string): Promise<string | undefined> {
  const { kvs = [] } = await client.call(rpcs.range, { key });
  return kvs[0] && (kvs[0].value ?? "");
}

/** What is in force, and how each party has voted. */
async function ask(options: TargetOptions) {
  return callAny(options, "read", async (client) => {
    const { quorum = 0, parties = [] } = await client.call(kmmrRpcs.parties, {});
    const text = await readKey(client, RULES_KEY);
    const votes = [];
    for (const {
      name = "",
      masters = 0,
      usedBytes = 0,
      shareBytes = 0,
      denied = 0,
      isVoteVoid = false,
    } of parties) {
      votes.push({
        party: name,
        masters,
        usedBytes,
        shareBytes,
        denied,
        isVoteVoid,
        vote: await readKey(client, `${RULES_KEY}/${name}`),
      });
    }
    return { quorum, text, votes };
  });
}

function stanceOf(vote: string | undefined, inForce: string | undefined, isVoid: boolean): string {
  if (vote === undefined) return "none";
  if (vote === inForce) return "for what is in force";
  return isVoid ? "void: vote again" : "for another text";
}

async function show(options: RulesOptions): Promise<void> {
  const { quorum, text, votes } = await ask(options);
  const isInForce = text !== undefined && parseWriteRules(text) !== undefined;
  const parties = votes.map(({ vote, isVoteVoid, ...party }) => ({
    ...party,
    vote: stanceOf(vote, text, isVoteVoid),
  }));
  if (options.output === "json") {
    console.log(JSON.stringify({ rules: isInForce ? toText(text) : null, quorum, parties }));
    return;
  }
  process.stdout.write(
    isInForce ? `${plain(toText(text)).trimEnd()}\n\n` : "no rules are in force: all may change all\n\n",
  );
  const rows = parties.map(({ party, masters, vote, usedBytes, shareBytes, denied }) => [
    party,
    String(masters),
    vote,
    `${formatSize(usedBytes)} of ${formatSize(shareBytes)}`,
    String(denied),
  ]);
  process.stdout.write(formatTable(["PARTY", "VOTES", "HAS VOTED", "USES", "DENIED"], rows));
  console.log(`${quorum} votes for the same text put it in force`);
}

const toText = (bytes: string): string => Buffer.from(bytes, "latin1").toString();

interface Verdict {
  readonly may: boolean;
  readonly when: string;
  /** That which says so. */
  readonly rule?: { readonly text: string } | undefined;
  readonly isOfObjects?: boolean;
}

/** When a party may change a key for which this rule counts. */
function answerOf(rule: Rule | undefined, party: string): Verdict {
  if (rule === undefined) return { may: false, when: "no rule matches, so nobody may change it" };
  const { permission, parties = [] } = rule;
  if (!isFor(rule, party)) return { may: false, when: `only ${[...parties].join(" and ")} may change it` };
  switch (permission.type) {
    case "any":
      return { may: true, when: "always" };
    case "none":
      return { may: false, when: "nobody may change it" };
    case "claim":
      return { may: true, when: "unless another party has created it" };
    case "hold":
      return {
        may: true,
        when: `unless another party has written it in the last ${permission.durationMs / 1_000} s`,
      };
  }
}

interface CheckOptions {
  readonly as: string;
  readonly label?: readonly string[];
  readonly output: OutputFormat;
}

/** The rule that decides whether the party may put an object with these labels at the key, and what it says. */
function verdictOf(
  rules: WriteRules | undefined,
  key: string,
  { as: party, label = [] }: CheckOptions,
): Verdict {
  if (rules === undefined) return { may: true, when: "the file has no rules" };
  const rule = rules.ruleFor(Buffer.from(key).toString("latin1"));
  const answer = answerOf(rule, party);
  const isOfObjects = answer.may && rule?.isOfObjects === true;
  for (const each of isOfObjects ? label : []) {
    const [name = "", value = ""] = each.split("=");
    if (rules.labels.names.includes(name) && !isPlainLabel(value))
      return {
        may: false,
        when: `a label that rules name needs a plain word as its value, unlike ${each}`,
        rule,
      };
    const against = rules.labels.ruleAgainst(party, name, value);
    if (against !== undefined)
      return { may: false, when: `it may not give the label ${each}`, rule: against };
  }
  return { ...answer, rule, isOfObjects };
}

function check(file: string, key: string, options: CheckOptions): void {
  const { as: party, output } = options;
  const { may, when, rule, isOfObjects } = verdictOf(readRules(file).rules, key, options);
  if (output === "json") console.log(JSON.stringify({ key, party, may, when, rule: rule?.text ?? null }));
  else {
    console.log(`${party} ${may ? "may" : "may not"} change ${key}: ${when}`);
    if (isOfObjects) console.log("its value has to be a Kubernetes object of that namespace and name");
    if (rule !== undefined) console.log(`by the rule "${toText(rule.text)}"`);
  }
  if (!may) process.exitCode = ExitCode.failure;
}

async function vote(file: string, options: RulesOptions): Promise<void> {
  const { text, rules } = readRules(file);
  const needed = rules?.executionRulesMin ?? 0;
  const or =
    needed > 0 ? `. If nobody is missing, this text needs rules of execution ${needed} (kmmr settings)` : "";
  const { party, isInForce } = await callAny(options, "write", async (client) => {
    const { own = "", parties = [] } = await client.call(kmmrRpcs.parties, {});
    const all = rules === undefined ? [] : [...rules.all, ...rules.labels.all];
    const named = new Set(all.flatMap((rule) => [...(rule.parties ?? [])]));
    for (const { name = "" } of parties) named.delete(name);
    // No error: that party may come later.
    if (named.size > 0)
      console.error(
        `kmmr: behind "only" stands what is no party now: ${toText([...named].join(" "))}. If that is a number, it belongs before "only"`,
      );
    await client.call(rpcs.put, { key: `${RULES_KEY}/${own}`, value: text });
    return { party: own, isInForce: (await readKey(client, RULES_KEY)) === text };
  });
  if (options.output === "json") console.log(JSON.stringify({ party, isInForce }));
  else
    console.log(
      `${party} has voted; ${isInForce ? "these rules are in force" : `too few have voted alike so far: kmmr rules show says who is missing${or}`}`,
    );
}

/** The `rules` command. */
export function rulesCommand(): Command {
  const showCommand = new Command("show").description(
    "the rules in force, how each party has voted, and how often it was denied",
  );
  withTargetOptions(showCommand).addOption(outputOption()).action(show);
  const checkCommand = new Command("check")
    .description("read a file of rules, and say whether a party may change a key")
    .argument("<file>")
    .argument("<key>")
    .requiredOption("--as <party>", "who wants to change it")
    .option("--label <name=value...>", "labels or annotations of the object that it wants to put there")
    .addOption(outputOption())
    .action(check);
  withExamples(
    checkCommand,
    ["kmmr rules check rules.txt /registry/leases/clusterset/leader --as west"],
    ["0  it may", "1  it may not", "2  the file has a mistake, or wrong use"],
  );
  const voteCommand = new Command("vote")
    .description("vote for a file of rules, in the name of the party whose master is asked")
    .argument("<file>");
  withTargetOptions(voteCommand).addOption(outputOption()).action(vote);
  withExamples(
    voteCommand,
    ["kmmr rules vote rules.txt --endpoints https://10.0.0.1:2379"],
    ["0  voted", "1  refused", "2  the file has a mistake, or wrong use", "4  unknown: it may have voted"],
  );
  const command = new Command("rules").description("say which party may change which keys");
  for (const child of [showCommand, checkCommand, voteCommand]) command.addCommand(child);
  return withExamples(command, [
    "kmmr rules show",
    "kmmr rules check rules.txt KEY --as west",
    "kmmr rules vote rules.txt",
  ]);
}
