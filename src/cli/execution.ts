/**
 * `kmmr execution`: whether the masters made the same of what they agreed on. Where as many say otherwise as agree, and executing
 * anew did not help, nobody can tell who is right but the operators.
 */
import { Command } from "commander";
import { fromByteString, toHex } from "../base/bytes.ts";
import { EtcdClient } from "../client/etcd-client.ts";
import { faultsTolerated } from "../consensus/membership.ts";
import { kmmrRpcs } from "../gateway/messages/kmmr-api.ts";
import { encodeExecutionChoice } from "../replica/execution-choice.ts";
import { signatoriesOf } from "../replica/signed-change.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { type OutputFormat, outputOption, withExamples } from "./output-option.ts";
import {
  currentView,
  genesisIn,
  handOn,
  needsOthers,
  type OperatorOptions,
  operatorSigner,
  signedBy,
  submitChange,
  withOperatorOptions,
} from "./signing.ts";
import { formatTable } from "./table.ts";
import { type TargetOptions, targetOf, withTargetOptions } from "./target.ts";

interface ExecutionOptions extends TargetOptions {
  readonly output: OutputFormat;
}

const SHORT_HASH_DIGITS = 8;

async function askOne(endpoint: string, options: ExecutionOptions) {
  const { tls, timeoutMs } = targetOf(options);
  const client = new EtcdClient(endpoint, tls, timeoutMs);
  try {
    const answer = await client.call(kmmrRpcs.execution, {});
    const { name = "?", instance = 0, hash = "", same = [], other = [] } = answer;
    return [{ name, instance, hash: fromByteString(hash), same, other }];
  } catch {
    // `kmmr status` says why.
    return [];
  } finally {
    client.close();
  }
}

async function askAll(options: ExecutionOptions) {
  const { endpoints } = targetOf(options);
  const answers = (await Promise.all(endpoints.map((endpoint) => askOne(endpoint, options)))).flat();
  if (answers.length > 0) return answers;
  throw new CommandError("none of the given endpoints answered: see kmmr status", ExitCode.unknown);
}

async function show(options: ExecutionOptions): Promise<void> {
  const masters = await askAll(options);
  if (options.output === "json") {
    console.log(JSON.stringify({ masters: masters.map((one) => ({ ...one, hash: toHex(one.hash) })) }));
  } else {
    const rows = masters.map(({ name, instance, hash, same, other }) => [
      name,
      String(instance),
      toHex(hash).slice(0, SHORT_HASH_DIGITS),
      same.join(", "),
      other.join(", "),
    ]);
    const header = ["MASTER", "INSTANCE", "RESULT", "THE SAME SAY", "ANOTHER ONE SAY"];
    process.stdout.write(formatTable(header, rows, ["INSTANCE"]));
  }
  if (masters.some(({ other }) => other.length > 0)) process.exitCode = ExitCode.failure;
}

async function keep(name: string, options: ExecutionOptions & OperatorOptions): Promise<void> {
  const genesis = genesisIn(options.cluster);
  const { clusterId } = genesis;
  const signer = operatorSigner(options);
  const [chosen, ...namesakes] = (await askAll(options)).filter((master) => master.name === name);
  if (namesakes.length > 0) {
    throw new CommandError(`several endpoints answer as ${name}: one may lie. Name only that of its host`);
  }
  if (chosen === undefined) {
    throw new CommandError(`none of the given endpoints is that of a master "${name}"`, ExitCode.usage);
  }
  const { instance: cid, hash: executionHash, same, other } = chosen;
  if (other.length === 0) throw new CommandError(`all say the same as ${name}: there is nothing to choose`);
  const f = faultsTolerated(1 + same.length + other.length);
  if (same.length < f) {
    throw new CommandError(
      `too few say the same as ${name}: the others take a state only from ${f + 1} that agree`,
      ExitCode.usage,
    );
  }
  const change = encodeExecutionChoice({ clusterId, cid, executionHash });
  const current = await currentView(options, genesis, true);
  const signatories = signatoriesOf(current.operators);
  const signed = signedBy(signer, signatories, { change });
  if (needsOthers(signatories, signed)) {
    handOn(signatories, signed, current, options.output);
    return;
  }
  await submitChange(options, signed);
  if (options.output === "json") console.log(JSON.stringify({ kept: [name, ...same], replaced: other }));
  else console.log(`${[name, ...same].join(", ")} go on; ${other.join(", ")} will take their state`);
}

/** The `execution` command. */
export function executionCommand(): Command {
  const command = new Command("execution")
    .description(
      "whether the masters made the same of what they agreed on, and who is right where they did not",
    )
    .enablePositionalOptions();
  withTargetOptions(command).addOption(outputOption()).action(show);
  const keepCommand = new Command("keep")
    .description("say that what this master executed is right: the others take its state")
    .argument("<master>", "its name");
  withTargetOptions(withOperatorOptions(keepCommand)).addOption(outputOption()).action(keep);
  command.addCommand(
    withExamples(
      keepCommand,
      ["kmmr execution keep cp1 --cluster cluster"],
      ["0  done", "1  refused, nothing is changed", "2  wrong use", "4  unknown: it may have been done"],
    ),
  );
  return withExamples(
    command,
    ["kmmr execution", "kmmr execution keep cp1 --cluster cluster"],
    ["0  all say the same", "1  some say another thing", "2  wrong use", "4  no master answered"],
  );
}
