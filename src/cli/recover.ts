/** `kmmr recover`: where the data of more masters is lost than may fail, the cluster goes on with what one of them has. */
import { mkdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Command } from "commander";
import { toHex } from "../base/bytes.ts";
import { EtcdClient } from "../client/etcd-client.ts";
import { quorumSize } from "../consensus/membership.ts";
import { formatChange } from "../node/change-file.ts";
import { ConfigError } from "../node/config.ts";
import { GENESIS_FILE } from "../node/deployment.ts";
import { hashOfFile } from "../node/file-hash.ts";
import { errorCode, fileProblem } from "../node/folder.ts";
import { formatGenesis, type Genesis, GenesisError, randomId } from "../node/genesis.ts";
import { LockedError } from "../node/process-lock.ts";
import { encodeRecovery, RECOVERY_FILES } from "../node/recovery-order.ts";
import { signatoriesFor } from "../node/view-chain.ts";
import type { MemberCard } from "../replica/view-change.ts";
import { DistinctMasters } from "./distinct-masters.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { integerOption, type OutputFormat, outputOption, withExamples } from "./output-option.ts";
import { progressBar } from "./progress-bar.ts";
import { readChange } from "./read-change.ts";
import { restoredText } from "./restore.ts";
import { SNAPSHOT_TIMEOUT_MS, saveSnapshot } from "./save-snapshot.ts";
import {
  genesisIn,
  needsOthers,
  type OperatorOptions,
  operatorSigner,
  signedBy,
  withOperatorOptions,
} from "./signing.ts";
import { isQuorumLost } from "./status.ts";
import { agreedQuota, agrees, askMasters, confirmersOf, convictedMasters, newestView } from "./survivors.ts";
import { formatSize, printable } from "./table.ts";
import { type TargetOptions, targetOf, withTargetOptions } from "./target.ts";

interface RecoverOptions extends TargetOptions, OperatorOptions {
  readonly quotaMib?: number;
  readonly trustView?: number;
  readonly output: OutputFormat;
}

/** Pages of etcd's file may be half empty, and the last writes went beyond the quota. */
const snapshotMaxBytes = (quotaBytes: number): number => 4 * quotaBytes + 64 * 2 ** 20;

/** Whose state is taken, who goes on, and what the operator has to know of that. Throws CommandError. */
async function plan(clients: readonly EtcdClient[], genesis: Genesis, options: RecoverOptions) {
  const { survivors, serving, lostCount, strangers } = await askMasters(clients, genesis.clusterId);
  const current = await newestView(survivors, genesis, options.trustView);
  const { n, f } = current.membership;
  const warnings = strangers.map((line) => `LEFT OUT: ${line}`);
  if (serving.length > 0 && !isQuorumLost(lostCount, n, true)) {
    if (serving.length > f && survivors.length < quorumSize(n)) {
      throw new CommandError(
        `${serving[0]} answers reads, which does not show that writes go on: name all masters in --endpoints, also those that have lost their data`,
      );
    }
    if (serving.length > f) {
      throw new CommandError(
        `${serving[0]} serves: a quorum is there, and nothing has to be recovered (kmmr status; for a copy kmmr backup)`,
      );
    }
    const claim = `by the word of ${serving.join(", ")} alone the cluster still serves`;
    if (serving.length === clients.length - strangers.length)
      throw new CommandError(`${claim}: name all masters in --endpoints`);
    warnings.push(
      `WARNING: ${claim}. That is a lie, or the others cannot be reached from here: look at their hosts before you go on`,
    );
  }
  const convicted = await convictedMasters(survivors, current);
  const barred = current.members.filter(({ name }) => convicted.includes(name));
  // On several hosts all masters have one address, that of the loopback; and a liar can list those of others.
  const ofOthers = current.members
    .filter((member) => !barred.includes(member))
    .flatMap(({ clientUrls }) => clientUrls);
  const isAt = ({ clientUrls }: MemberCard, url: string) =>
    clientUrls.includes(url) && !ofOthers.includes(url);
  const believed = survivors.filter(
    ({ name, memberId }) => !barred.some((member) => member.id === memberId || isAt(member, name)),
  );
  const [best, ...others] = believed;
  if (best === undefined) {
    throw new CommandError(
      "only masters that were convicted of lying have a state, or only their addresses were named: take others, or begin a new cluster with a backup (kmmr restore)",
    );
  }
  for (const { name } of barred) {
    warnings.push(
      `CONVICTED: ${name} has lied. The new cluster does not know that, and its key votes again: keep its host cut off, and run kmmr member replace first of all`,
    );
  }
  if (convicted.length > 0 && !current.members.some(({ clientUrls }) => clientUrls.includes(best.name)))
    warnings.push(
      `WARNING: no member is listed as ${best.name}: make sure that it is not ${convicted.join(" or ")}`,
    );
  const quotaBytes = options.quotaMib === undefined ? agreedQuota(believed, f) : options.quotaMib * 2 ** 20;
  if (options.quotaMib === undefined && believed.filter((one) => one.quotaBytes === quotaBytes).length <= f)
    warnings.push("WARNING: too few masters are left to confirm the quota: --quota-mib names another");
  return { current, best, others, quotaBytes, warnings };
}

/** Who owns the folder above can put another folder in the place of the new one, with links in it. */
function writeNew(file: string, text: string): void {
  try {
    writeFileSync(file, text, { flag: "wx", flush: true });
  } catch (error) {
    throw new CommandError(
      `${file}: ${errorCode(error) === "EEXIST" ? "is there already" : fileProblem(error)}`,
    );
  }
}

async function recover(folder: string, options: RecoverOptions): Promise<void> {
  const { genesisAfter } = await import("../node/recovery.ts");
  const { endpoints, tls, timeoutMs } = targetOf(options);
  const genesis = genesisIn(options.cluster);
  const signer = operatorSigner(options);
  const distinct = new DistinctMasters();
  const clients = endpoints.map(
    (endpoint) =>
      new EtcdClient(endpoint, distinct.tlsFor(endpoint, tls), Math.max(timeoutMs, SNAPSHOT_TIMEOUT_MS)),
  );
  try {
    const { current, best, others, quotaBytes, warnings } = await plan(clients, genesis, options).finally(
      () => distinct.check(),
    );
    try {
      mkdirSync(folder, { mode: 0o700 });
    } catch (error) {
      throw new CommandError(`${folder}: ${fileProblem(error)}: name a new folder`, ExitCode.usage);
    }
    const [genesisFile, stateFile] = [
      join(folder, RECOVERY_FILES.genesis),
      join(folder, RECOVERY_FILES.state),
    ];
    const nonce = randomId();
    const next = genesisAfter(genesis, current, quotaBytes, nonce);
    writeNew(genesisFile, formatGenesis(next));
    await saveSnapshot(best.client, stateFile, snapshotMaxBytes(quotaBytes)).catch((error: unknown) => {
      rmSync(folder, { recursive: true });
      throw error instanceof CommandError
        ? new CommandError(`${error.message}\nIf this master may lie, leave out its endpoint`)
        : error;
    });
    const stateHash = hashOfFile(stateFile);
    const confirmedBy = await confirmersOf(stateHash, statSync(stateFile).size, others);
    const change = encodeRecovery({
      clusterId: genesis.clusterId,
      revision: best.revision,
      quotaBytes,
      nonce,
      genesisHash: hashOfFile(genesisFile),
      stateHash,
    });
    const signatories = signatoriesFor(current, change);
    const signed = signedBy(signer, signatories, { change });
    const changeFile = join(folder, RECOVERY_FILES.change);
    writeNew(changeFile, formatChange(signed, readChange(change).says, current.changes));
    const compared = await Promise.all(
      others.map(async (other) => ({ endpoint: other.name, agrees: (await agrees(best, other)) ?? null })),
    );
    const newest = Math.max(...[best, ...others].map(({ lastDecided }) => lastDecided));
    const missing = newest - best.lastExecuted;
    const isShort = needsOthers(signatories, signed);
    const learners = current.members.filter(({ isLearner }) => isLearner).map(({ name }) => name);
    if (options.output === "json") {
      const { name: from, revision } = best;
      console.log(
        JSON.stringify({
          folder,
          from,
          revision,
          missing,
          compared,
          confirmedBy,
          learners,
          quotaBytes,
          warnings,
          needsOthers: isShort,
        }),
      );
      return;
    }
    const words = compared.map(({ endpoint, agrees: same }) =>
      same === null
        ? `${endpoint} cannot be compared with it`
        : same
          ? `${endpoint} names the same hash, as far as it goes`
          : `${endpoint} holds SOMETHING ELSE: one of the two is wrong; look before you go on`,
    );
    words.push(
      confirmedBy.length > 0
        ? `The very same file is handed out by ${confirmedBy.join(", ")}`
        : `NOT CONFIRMED: no other master hands out the same file. If ${best.name} may have been taken over, leave it out, or take a backup`,
      `Masters that go on: ${next.members.map(({ name }) => name).join(", ")}`,
      `Operators, of whom ${next.operators.needed} sign: ${next.operators.publicKeys.map(toHex).join(", ")}`,
      `Quota: ${formatSize(quotaBytes)}`,
      ...learners.map(
        (name) =>
          `Learner ${name} does not go on. Stop it in step 1: it would go on to show the old state. After step 4 make another: kmmr member add NAME=HOST --learner, or --observer`,
      ),
      ...warnings,
    );
    console.log(`${folder} has all that ${best.name} knows, up to revision ${best.revision}.
${words.map((line) => `${printable(line)}\n`).join("")}
What may be lost: writes of the last moments that only the lost masters had, though clients were told that they are done.${
      missing > 0 ? `\nOf at least ${missing} instances it is known that they are missing.` : ""
    } Nobody can say which.
Not kept: which party a key or a lease belongs to, and max-txn-ops: if you had raised that, do it again after step 4 (kmmr settings set).
A newer backup may have more: kmmr backup verify says up to which revision. If so, begin with that (kmmr restore).

To go on with this:
${isShort ? `  0. Other operators have to sign it, too: kmmr party sign ${changeFile}\n` : ""}  1. Stop kmmr and kube-apiserver on all masters, so that nobody goes on with the old state.
  2. Copy ${folder} to every master's host and run this there, first where the data is left, then where it is lost:
     kmmr recover load ${folder} --config /etc/kmmr/kmmr.yaml
     It has to name the same state everywhere; stop if one refuses. What was there stays beside.
  3. Start kmmr on all of them, then the kube-apiservers.
  4. Here, keep a copy of the old ${GENESIS_FILE} for older backups. Then have what you sign be for the cluster that goes on:
     for f in ${join(options.cluster, "*", GENESIS_FILE)}; do cp ${genesisFile} $f; done`);
  } finally {
    for (const client of clients) client.close();
  }
}

interface LoadOptions {
  readonly config: string;
  readonly output: OutputFormat;
}

async function load(folder: string, { config, output }: LoadOptions): Promise<void> {
  const { loadRecovery } = await import("../node/recovery.ts");
  const { RestoreError } = await import("../node/new-state.ts");
  const { RESTORE_STEPS } = await import("../node/restore.ts");
  const bar = progressBar(RESTORE_STEPS);
  try {
    const restored = await loadRecovery({ folder, configFile: config, progress: bar.note });
    bar.end();
    console.log(
      output === "json"
        ? JSON.stringify(restored)
        : `This master goes on with ${restoredText(restored)}.\nState ${restored.root}`,
    );
  } catch (error) {
    if (error instanceof ConfigError) throw new CommandError(error.message, ExitCode.usage);
    if (error instanceof RestoreError || error instanceof GenesisError || error instanceof LockedError)
      throw new CommandError(error.message);
    if (error instanceof Error && "path" in error)
      throw new CommandError(`${error.path}: ${fileProblem(error)}`);
    throw error;
  } finally {
    bar.end();
  }
}

/** The `recover` command. */
export function recoverCommand(): Command {
  const command = new Command("recover")
    .description("go on with what one master has, where the data of more of them is lost than may fail")
    .enablePositionalOptions()
    .argument("<folder>", "a new folder for what goes to every host")
    .option(
      "--quota-mib <mib>",
      "the quota from now on (default: what the masters say)",
      integerOption(1, 2 ** 20),
    )
    .option(
      "--trust-view <number>",
      "take this view though too few masters have said that it came",
      integerOption(2, 2 ** 31),
    );
  withTargetOptions(withOperatorOptions(command)).addOption(outputOption()).action(recover);
  const loadCommand = new Command("load")
    .description("on each host, with kmmr stopped: put that in the place of what this master has")
    .argument("<folder>", "what kmmr recover has made")
    .requiredOption("-c, --config <file>", "config file of the master")
    .addOption(outputOption())
    .action(load);
  command.addCommand(withExamples(loadCommand, ["kmmr recover load recovered --config /etc/kmmr/kmmr.yaml"]));
  return withExamples(
    command,
    [
      "kmmr recover recovered --cluster cluster --endpoints https://10.0.0.1:2379,https://10.0.0.2:2379 --cacert ...",
      "kmmr recover load recovered --config /etc/kmmr/kmmr.yaml",
    ],
    ["0  done", "1  not possible, or not needed: the text says why", "2  wrong use"],
  );
}
