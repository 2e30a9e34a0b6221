/**
 * `kmmr settings`: shows the settings of the cluster, and changes them while all goes on.
 */

import { join, resolve } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { Command, InvalidArgumentError } from "commander";
import { fromByteString } from "../base/bytes.ts";
import { kmmrRpcs } from "../gateway/messages/kmmr-api.ts";
import { heapLimitNeededMib } from "../node/heap-limit.ts";
import { encodeSettingsChange, SETTING_NAMES, SETTINGS, type SettingName } from "../replica/settings.ts";
import { signatoriesOf } from "../replica/signed-change.ts";
import { askEach, callAny } from "./call-any.ts";
import { findRunningDemo } from "./demo-state.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { type OperatorKey, readOperatorKey } from "./operator-key.ts";
import { type OutputFormat, outputOption, withExamples } from "./output-option.ts";
import { askViews, handOn, needsOthers, signedBy, submitChange } from "./signing.ts";
import { formatSize, formatTable, printable } from "./table.ts";
import { type TargetOptions, withTargetOptions } from "./target.ts";

interface SettingsOptions extends TargetOptions {
  readonly output: OutputFormat;
}

interface SetOptions extends SettingsOptions {
  readonly operatorKey?: string;
  /** A master that lies about its heap must not keep a full store from getting room. */
  readonly force?: boolean;
}

/** How people write each setting, and read its value. */
const SHOWN: Readonly<Record<SettingName, { readonly name: string; readonly about: string }>> = {
  quotaBytes: { name: "quota", about: "size of the data above which only deletes are taken" },
  maxTxnOps: { name: "max-txn-ops", about: "operations that one transaction may have" },
};

const UNITS: Readonly<Record<string, number>> = {
  "": 1,
  KiB: 2 ** 10,
  MiB: 2 ** 20,
  GiB: 2 ** 30,
  TiB: 2 ** 40,
};

function shownValue(name: SettingName, value: number): string {
  return name === "quotaBytes" ? formatSize(value) : String(value);
}

export type Changes = Partial<Record<SettingName, number>>;

/** Whether people write a setting of the cluster so. */
export function isSetting(shown: string): boolean {
  return SETTING_NAMES.some((name) => SHOWN[name].name === shown);
}

/** Reads one `NAME=VALUE` on top of those before it. */
export function parseChange(text: string, before: Changes = {}): Changes {
  const [shown = "", value = "", ...more] = text.split("=");
  const name = SETTING_NAMES.find((candidate) => SHOWN[candidate].name === shown);
  const known = SETTING_NAMES.map((candidate) => SHOWN[candidate].name).join(", ");
  if (name === undefined || more.length > 0) {
    throw new InvalidArgumentError(`"${text}" is no setting: write NAME=VALUE with one of ${known}`);
  }
  if (before[name] !== undefined) throw new InvalidArgumentError(`${shown} is given twice`);
  const [, digits = "", unit = ""] = /^(\d+(?:\.\d+)?) ?([KMGT]iB)?$/.exec(value) ?? [];
  const number = Number(digits) * (name === "quotaBytes" ? UNITS[unit]! : unit === "" ? 1 : Number.NaN);
  const { min, max } = SETTINGS[name];
  if (digits === "" || !Number.isSafeInteger(number) || number < min || number > max) {
    const bounds = `from ${shownValue(name, min)} to ${shownValue(name, max)}`;
    const example = name === "quotaBytes" ? ", for example 8GiB" : "";
    throw new InvalidArgumentError(`"${value}" is no ${shown}: a whole number ${bounds} is needed${example}`);
  }
  return { ...before, [name]: number };
}

type Answer = Awaited<ReturnType<typeof askSettings>>;

async function askSettings(options: TargetOptions) {
  return callAny(options, "read", (client) => client.call(kmmrRpcs.settings, {}));
}

function print(
  { version = 0, rules = 1, holdingBack = [], settings = [] }: Answer,
  output: OutputFormat,
): void {
  if (output === "json") {
    const values = Object.fromEntries(settings.map(({ name = "", value = 0 }) => [name, value]));
    console.log(JSON.stringify({ version, rules, holdingBack, settings: values }));
    return;
  }
  const rows = settings.map(({ name = "", value = 0 }) => {
    const known = SETTING_NAMES.find((candidate) => candidate === name);
    // A newer master may have settings that this version does not know.
    if (known === undefined) return [name, String(value), ""];
    return [SHOWN[known].name, shownValue(known, value), SHOWN[known].about];
  });
  process.stdout.write(formatTable(["SETTING", "VALUE", "WHAT IT IS"], rows));
  if (holdingBack.length > 0) console.log(`newer rules wait for ${printable(holdingBack.join(", "))}`);
  const times = version === 1 ? "once" : `${version} times`;
  console.log(`changed ${version === 0 ? "never" : times}; all masters execute by rules ${rules}`);
}

function operatorSigner(options: SetOptions): OperatorKey {
  const demo =
    options.endpoints === undefined
      ? findRunningDemo(options.dataDir && resolve(options.dataDir))
      : undefined;
  const file = options.operatorKey ?? (demo && join(demo.folder, "operator", "operator.key"));
  if (file === undefined) {
    throw new CommandError(
      "name the operator's key with --operator-key: kmmr init wrote it as operator/operator.key",
      ExitCode.usage,
    );
  }
  return readOperatorKey("--operator-key: ", file);
}

async function show(options: SettingsOptions): Promise<void> {
  print(await askSettings(options), options.output);
}

/** What all that answer say alike: a liar could keep what is signed for another cluster, or a later version, and use it there. */
export async function agreedBasis(options: TargetOptions) {
  const { answers, problems } = await askEach(options, async (client) => {
    const {
      header,
      version = 0,
      operators = [],
      neededOperators = 1,
    } = await client.call(kmmrRpcs.settings, {});
    return { clusterId: header?.cluster_id ?? 0n, version, keys: operators, needed: neededOperators };
  });
  const [first, ...others] = answers;
  if (first === undefined) throw new CommandError(["no endpoint did it:", ...problems].join("\n"));
  const [endpoint, basis] = first;
  const differing = others.filter(([, other]) => !isDeepStrictEqual(other, basis)).map(([name]) => name);
  if (differing.length === 0) return basis;
  throw new CommandError(
    `nothing is signed: ${endpoint} names another cluster, version of the settings or operators than ${differing.join(", ")}. Try again; if it stays so, leave out the endpoint that stands alone`,
  );
}

/** Gives the settings that are in force now; undefined where it was handed on, for other operators to sign. */
export async function changeSettings(values: Changes, options: SetOptions): Promise<Answer | undefined> {
  const signer = operatorSigner(options);
  const { clusterId, version, keys, needed } = await agreedBasis(options);
  const change = encodeSettingsChange({ clusterId, version: version + 1, values });
  const operators = { needed, publicKeys: keys.map(fromByteString) };
  const signatories = signatoriesOf(operators);
  const signed = signedBy(signer, signatories, { change });
  if (needsOthers(signatories, signed)) {
    const changes = await askViews(options);
    handOn(signatories, signed, { changes, operators, members: [] }, options.output);
    return undefined;
  }
  return await submitChange(options, signed);
}

/** What to do at each master whose heap would end before a quota that is raised to this. */
async function smallHeaps(quotaBytes: number, options: TargetOptions): Promise<string[]> {
  const { answers } = await askEach(options, (client) => client.call(kmmrRpcs.settings, {}));
  return [...answers].flatMap(([endpoint, { heapLimitBytes = 0, settings = [] }]) => {
    const neededMib = heapLimitNeededMib(quotaBytes, heapLimitBytes);
    const inForceBytes = settings.find(({ name }) => name === "quotaBytes")?.value ?? 0;
    if (heapLimitBytes === 0 || neededMib === undefined || quotaBytes <= inForceBytes) return [];
    return `the heap of ${endpoint} is too small for this quota, and it may end before the store is full. Restart it with NODE_OPTIONS=--max-old-space-size=${neededMib}`;
  });
}

async function set(values: Changes, options: SetOptions): Promise<void> {
  const problems = values.quotaBytes === undefined ? [] : await smallHeaps(values.quotaBytes, options);
  if (problems.length > 0 && options.force !== true)
    throw new CommandError(
      [...problems, "Nothing is changed. --force raises the quota all the same."].join("\n"),
    );
  for (const problem of problems) console.error(`warning: ${problem}`);
  const answer = await changeSettings(values, options);
  if (answer !== undefined) print(answer, options.output);
}

/** The `settings` command. */
export function settingsCommand(): Command {
  const setCommand = new Command("set")
    .description("change settings, on all masters at once and while they serve")
    .argument("<name=value...>", "what to change", parseChange)
    .option("--operator-key <file>", "the operator's private key (default: that of the running demo)")
    .option("--force", "raise the quota even where a master says that its heap is too small for it");
  withTargetOptions(setCommand).addOption(outputOption()).action(set);
  withExamples(
    setCommand,
    ["kmmr settings set quota=3GiB --operator-key cluster/operator/operator.key"],
    ["0  done", "1  refused, nothing is changed", "2  wrong use", "4  unknown: it may have been done"],
  );
  const command = new Command("settings")
    .description("show the settings of the cluster, or change them")
    // Both commands have the same options: what stands behind `set` is for that one.
    .enablePositionalOptions();
  withTargetOptions(command).addOption(outputOption()).action(show);
  command.addCommand(setCommand);
  return withExamples(command, [
    "kmmr settings",
    "kmmr settings --output json",
    "kmmr settings set quota=3GiB",
  ]);
}
