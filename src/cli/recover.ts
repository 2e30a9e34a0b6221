/** `kmmr recover`: where the data of more masters is lost than may fail, the cluster goes on with what one of them has. */
import { createHash } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Command } from "commander";
import { equalBytes, toHex } from "../base/bytes.ts";
import { CallError, EtcdClient } from "../client/etcd-client.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { formatChange } from "../node/change-file.ts";
import { ConfigError } from "../node/config.ts";
import { GENESIS_FILE } from "../node/deployment.ts";
import { hashOfFile } from "../node/file-hash.ts";
import { fileProblem } from "../node/folder.ts";
import { formatGenesis, type Genesis, GenesisError } from "../node/genesis.ts";
import { LockedError } from "../node/process-lock.ts";
import { encodeRecovery, RECOVERY_FILES } from "../node/recovery-order.ts";
import { LOST_DATA } from "../node/state-findings.ts";
import { type KnownView, signatoriesFor } from "../node/view-chain.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { type OutputFormat, outputOption, withExamples } from "./output-option.ts";
import { progressBar } from "./progress-bar.ts";
import { restoredText } from "./restore.ts";
import { SNAPSHOT_TIMEOUT_MS, saveSnapshot } from "./save-snapshot.ts";
import {
  currentView,
  genesisIn,
  needsOthers,
  type OperatorOptions,
  operatorSigner,
  readChange,
  signedBy,
  withOperatorOptions,
} from "./signing.ts";
import { isQuorumLost } from "./status.ts";
import { printable } from "./table.ts";
import { type TargetOptions, targetOf, withTargetOptions } from "./target.ts";

interface RecoverOptions extends TargetOptions, OperatorOptions {
  readonly output: OutputFormat;
}

/** A master that still has a state. */
interface Survivor {
  readonly client: EtcdClient;
  readonly name: string;
  readonly lastExecuted: number;
  readonly lastDecided: number;
  readonly revision: number;
  readonly quotaBytes: number;
}

/** What the masters say of themselves. */
interface Found {
  /** The newest state first. */
  readonly survivors: readonly [Survivor, ...Survivor[]];
  /** Endpoints that answer reads. */
  readonly serving: readonly string[];
  readonly lostCount: number;
}

/** Throws CommandError where none has a state. */
async function askMasters(clients: readonly EtcdClient[]): Promise<Found> {
  const serving: string[] = [];
  let lostCount = 0;
  const found = await Promise.all(
    clients.map(async (client): Promise<Survivor | string> => {
      try {
        const answer = await client.call(rpcs.status, {});
        if (await client.serves()) serving.push(client.endpoint);
        const { errors = [], raftIndex = 0, raftAppliedIndex = 0, dbSizeQuota = 0, header } = answer;
        if (errors.includes(LOST_DATA)) lostCount += 1;
        const reason = errors.find((error) => error === LOST_DATA || error.includes("CORRUPT"));
        if (reason !== undefined) return `  ${client.endpoint}: ${reason}`;
        return {
          client,
          name: client.endpoint,
          lastExecuted: raftAppliedIndex,
          lastDecided: raftIndex,
          revision: header?.revision ?? 0,
          quotaBytes: dbSizeQuota,
        };
      } catch (error) {
        if (error instanceof CallError) return `  ${client.endpoint}: ${error.message}`;
        throw error;
      }
    }),
  );
  const [best, ...others] = found
    .filter((one) => typeof one !== "string")
    .sort((a, b) => b.lastExecuted - a.lastExecuted);
  if (best !== undefined) return { survivors: [best, ...others], serving, lostCount };
  throw new CommandError(
    ["no master that answers has a state: begin a new cluster with a backup (kmmr restore)", ...found].join(
      "\n",
    ),
  );
}

/** Of all survivors: one that left out views would bring back masters and operators' keys that were taken away. */
async function newestView(
  survivors: readonly Survivor[],
  genesis: Genesis,
  options: TargetOptions,
): Promise<KnownView> {
  const views = await Promise.all(
    survivors.map(({ name }) => currentView({ ...options, endpoints: name }, genesis, true)),
  );
  const newest = views.reduce((a, b) => (b.changes.length > a.changes.length ? b : a));
  const other = views.findIndex(({ changes }) =>
    changes.some(({ change }, i) => !equalBytes(change, newest.changes[i]!.change)),
  );
  if (other < 0) return newest;
  throw new CommandError(
    `${survivors[views.indexOf(newest)]!.name} and ${survivors[other]!.name} tell different histories of members and operators: one lies. Leave out its endpoint`,
  );
}

/** Those that hand out the very same file. What a master says of its hash says nothing of the file that it gave. */
async function confirmersOf(stateHash: Uint8Array, others: readonly Survivor[]): Promise<string[]> {
  const names: string[] = [];
  for (const { client, name } of others) {
    const hash = createHash("sha256");
    try {
      await client.stream(rpcs.snapshot, {}, ({ blob = "" }) => hash.update(blob, "latin1"));
      if (hash.digest().equals(stateHash)) names.push(name);
    } catch (error) {
      if (!(error instanceof CallError)) throw error;
    }
  }
  return names;
}

/** Whether another master says that it holds the same, as far as both go; undefined where that cannot be said. */
async function agrees(one: Survivor, other: Survivor): Promise<boolean | undefined> {
  try {
    const revision = Math.min(one.revision, other.revision);
    const [a, b] = await Promise.all(
      [one, other].map(({ client }) => client.call(rpcs.hashKv, { revision })),
    );
    return a!.compact_revision === b!.compact_revision ? a!.hash === b!.hash : undefined;
  } catch (error) {
    if (error instanceof CallError) return undefined;
    throw error;
  }
}

async function recover(folder: string, options: RecoverOptions): Promise<void> {
  const { genesisAfter } = await import("../node/recovery.ts");
  const { endpoints, tls, timeoutMs } = targetOf(options);
  const genesis = genesisIn(options.cluster);
  const signer = operatorSigner(options);
  const clients = endpoints.map(
    (endpoint) => new EtcdClient(endpoint, tls, Math.max(timeoutMs, SNAPSHOT_TIMEOUT_MS)),
  );
  try {
    const { survivors, serving, lostCount } = await askMasters(clients);
    const [best, ...others] = survivors;
    const current = await newestView(survivors, genesis, options);
    if (serving.length > 0 && !isQuorumLost(lostCount, current.membership.n, true)) {
      throw new CommandError(
        `${serving[0]} serves: a quorum is there, and nothing has to be recovered (kmmr status; for a copy kmmr backup)`,
      );
    }
    try {
      mkdirSync(folder, { mode: 0o700 });
    } catch (error) {
      throw new CommandError(`${folder}: ${fileProblem(error)}: name a new folder`, ExitCode.usage);
    }
    const [genesisFile, stateFile] = [
      join(folder, RECOVERY_FILES.genesis),
      join(folder, RECOVERY_FILES.state),
    ];
    const { clockBoundMs } = genesis;
    const next = { ...genesisAfter(current, best.quotaBytes), clockBoundMs };
    writeFileSync(genesisFile, formatGenesis(next));
    await saveSnapshot(best.client, stateFile);
    const stateHash = hashOfFile(stateFile);
    const confirmedBy = await confirmersOf(stateHash, others);
    const change = encodeRecovery({
      clusterId: genesis.clusterId,
      revision: best.revision,
      genesisHash: hashOfFile(genesisFile),
      stateHash,
    });
    const signatories = signatoriesFor(current, change);
    const signed = signedBy(signer, signatories, { change });
    const changeFile = join(folder, RECOVERY_FILES.change);
    writeFileSync(changeFile, formatChange(signed, readChange(change).says, current.changes));
    const compared = await Promise.all(
      others.map(async (other) => ({ endpoint: other.name, agrees: (await agrees(best, other)) ?? null })),
    );
    const newest = Math.max(...[best, ...others].map(({ lastDecided }) => lastDecided));
    const missing = newest - best.lastExecuted;
    const isShort = needsOthers(signatories, signed);
    if (options.output === "json") {
      const { name: from, revision } = best;
      console.log(
        JSON.stringify({ folder, from, revision, missing, compared, confirmedBy, needsOthers: isShort }),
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
    );
    console.log(`${folder} has all that ${best.name} knows, up to revision ${best.revision}.
${words.map((line) => `${printable(line)}\n`).join("")}
What may be lost: writes of the last moments that only the lost masters had, though clients were told that they are done.${
      missing > 0 ? `\nOf at least ${missing} instances it is known that they are missing.` : ""
    } Nobody can say which.
A newer backup may have more: kmmr backup verify says up to which revision. If so, begin with that (kmmr restore).

To go on with this:
${isShort ? `  0. Other operators have to sign it, too: kmmr party sign ${changeFile}\n` : ""}  1. Stop kmmr and kube-apiserver on all masters, so that nobody goes on with the old state.
  2. Copy ${folder} to every master's host and run this there, first where the data is left, then where it is lost:
     kmmr recover load ${folder} --config /etc/kmmr/kmmr.yaml
     It has to name the same state everywhere; stop if one refuses. What was there stays beside.
  3. Start kmmr on all of them, then the kube-apiservers.
  4. Here, have what you sign be for the cluster that goes on:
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
    .argument("<folder>", "a new folder for what goes to every host");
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
