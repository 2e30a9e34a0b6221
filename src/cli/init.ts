/**
 * `kmmr init`: keys, certificates and config files for the masters of a real cluster.
 */

import { existsSync, mkdtempSync, readdirSync, renameSync, rmSync } from "node:fs";
import { isIP } from "node:net";
import { basename, dirname, join, resolve } from "node:path";
import { Command, InvalidArgumentError, Option } from "commander";
import { OPERATORS_MAX } from "../base/limits.ts";
import { faultsTolerated } from "../consensus/membership.ts";
import { formatEndpoint, isLoopback, parseAddress } from "../node/address.ts";
import {
  ADMIN_FOLDER,
  clientUrlOf,
  type Deployment,
  type PlannedMaster,
  writeDeployment,
} from "../node/deployment.ts";
import { FolderError, folderProblem, makeFolder } from "../node/folder.ts";
import { CLOCK_BOUND_MS, type Genesis, GenesisError } from "../node/genesis.ts";
import { HOST_FOLDER, type ServiceKind } from "../node/services.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { initFromCards } from "./init-cards.ts";
import { FORMS, FORMS_FOLDER, type Form, formText, isForm, writeForm } from "./init-forms.ts";
import { integerOption, type OutputFormat, outputOption, withExamples } from "./output-option.ts";
import { ownCommand } from "./own-command.ts";
import {
  metricsPortOf,
  type ServiceOptions,
  servicesOf,
  startCommands,
  withServiceOptions,
} from "./service-options.ts";
import { shellWord } from "./shell-word.ts";

export interface NamedHost {
  readonly name: string;
  /** Whose it is, where that is said. */
  readonly party?: string | undefined;
  readonly host: string;
}

/** What `withMasterOptions` gives. */
export interface MasterOptions extends ServiceOptions {
  readonly dataDir: string;
  readonly listen?: "0.0.0.0" | "::";
  readonly clientListen: string;
  readonly clientPort: number;
  readonly peerPort: number;
  readonly consolePort: number;
  readonly clientTls: "on" | "off";
}

interface InitOptions extends Omit<MasterOptions, "write"> {
  readonly write?: readonly (ServiceKind | Form)[];
  readonly masters?: readonly NamedHost[];
  readonly cards?: readonly string[];
  readonly first?: string;
  readonly signatures?: number;
  readonly out: string;
  readonly quotaMib?: number;
  readonly clockBoundMs?: number;
  readonly output: OutputFormat;
}

/** Folders beside those of the masters. */
const RESERVED_NAMES: readonly string[] = [ADMIN_FOLDER, "ca", "operator", FORMS_FOLDER];

/** Whether this is an address of one host, or a name that can be looked up; not what only looks like one. */
function isHost(text: string): boolean {
  // Numbers at the end are an address or nothing, and `%eth0` has a meaning on one machine only.
  if (isIP(text) !== 0) return !text.includes("%") && text !== "0.0.0.0" && text !== "::";
  return (
    text.length <= 253 &&
    !/^\d+$/.test(text.slice(text.lastIndexOf(".") + 1)) &&
    text.split(".").every((label) => /^[A-Za-z0-9_]([A-Za-z0-9_-]{0,61}[A-Za-z0-9_])?$/.test(label))
  );
}

const NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/;

/** Reads `HOST` or `NAME=HOST`, with `PARTY/` before it where several of its masters are of one party. */
export function parseMaster(text: string): NamedHost {
  const slash = text.indexOf("/");
  const party = slash < 0 ? undefined : text.slice(0, slash);
  if (party !== undefined && !NAME.test(party)) {
    throw new InvalidArgumentError(`"${party}" cannot be a party's name: write PARTY/NAME=HOST`);
  }
  const entry = text.slice(slash + 1);
  const [first = "", second, ...more] = entry.split("=");
  const written = second ?? first;
  const host = written.replace(/^\[(.*)\]$/, "$1");
  if (more.length > 0) throw new InvalidArgumentError(`"${entry}" is no master: write HOST or NAME=HOST`);
  if (parseAddress(written) !== undefined) {
    throw new InvalidArgumentError(
      `"${written}" has a port: ports are given with --client-port and --peer-port, the same for all masters`,
    );
  }
  if (!isHost(host)) throw new InvalidArgumentError(`"${written}" is no host name or address`);
  const name = second === undefined ? host : first;
  if (!NAME.test(name)) {
    throw new InvalidArgumentError(
      `"${name}" cannot be a master's name (1 to 63 letters, digits, '.', '-', '_'): write NAME=HOST`,
    );
  }
  if (RESERVED_NAMES.includes(name)) {
    throw new InvalidArgumentError(`"${name}" is the name of another folder that is made: write NAME=HOST`);
  }
  return { name, party, host };
}

/** Host names that mean the same are the same text: case, and the many ways to write an IPv6 address. */
function canonicalHost(host: string): string {
  return host.includes(":") ? new URL(`http://[${host}]`).hostname : host.toLowerCase();
}

/** Reads `cp1,cp2` or `cp1=10.0.0.1,cp2=10.0.0.2`. */
function parseMasters(text: string): NamedHost[] {
  const masters = text.split(",").map((entry) => parseMaster(entry.trim()));
  const byHost = new Map<string, string>();
  const names = new Set<string>();
  for (const { name, host } of masters) {
    const other = byHost.get(canonicalHost(host));
    if (names.has(name)) throw new InvalidArgumentError(`two masters have the name "${name}"`);
    if (other !== undefined) {
      throw new InvalidArgumentError(
        `${other} and ${name} are on the same host ${host}: each needs one of its own (for a trial: kmmr demo)`,
      );
    }
    names.add(name);
    byHost.set(canonicalHost(host), name);
  }
  return masters;
}

/** Masters on these hosts as the options say. */
export function deploymentOf(
  hosts: readonly NamedHost[],
  options: MasterOptions & { readonly quotaMib?: number; readonly clockBoundMs?: number },
): Deployment {
  const { clientPort, peerPort, consolePort } = options;
  const metricsPort = metricsPortOf(options);
  const ports = {
    "--client-port": clientPort,
    "--peer-port": peerPort,
    "--console-port": consolePort,
    "--metrics-port": metricsPort,
  };
  const used = new Map<number, string>();
  for (const [option, port] of Object.entries(ports)) {
    if (port === undefined) continue;
    const other = used.get(port);
    if (other !== undefined) {
      throw new CommandError(
        `${other} and ${option} are both ${port}: each needs a port of its own`,
        ExitCode.usage,
      );
    }
    used.set(port, option);
  }
  const masters = hosts.map(
    ({ name, party, host }): PlannedMaster => ({
      name,
      party,
      host,
      peerPort,
      clientPort,
      consolePort,
      metricsPort,
      // All addresses of the kind that the others are given. Of a name nobody knows the kind here.
      listenHost: options.listen ?? (host.includes(":") ? "::" : "0.0.0.0"),
      clientListenHost: options.clientListen,
      dataDir: options.dataDir,
    }),
  );
  const quotaBytes = options.quotaMib === undefined ? undefined : options.quotaMib * 2 ** 20;
  const services = servicesOf(options, { quotaBytes, masters: masters.length });
  const { clockBoundMs } = options;
  return { masters, clientTls: options.clientTls === "on", quotaBytes, clockBoundMs, services };
}

/** A folder for the new cluster beside where it will be; throws CommandError when it cannot be. */
function buildingFolder(out: string): string {
  try {
    if (existsSync(out) && readdirSync(out).length > 0) {
      throw new CommandError(
        `${out} is not empty: a cluster's keys are never overwritten; name another folder with --out`,
        ExitCode.usage,
      );
    }
    makeFolder(dirname(out));
    return mkdtempSync(join(dirname(out), `.${basename(out)}-new-`));
  } catch (error) {
    if (error instanceof CommandError) throw error;
    const why = error instanceof FolderError ? error.message : `${out}: ${folderProblem(error)}`;
    throw new CommandError(`${why}; name another folder with --out`, ExitCode.usage);
  }
}

/** Writes the cluster under another name first: what stands under the asked one is whole. */
async function writeWhole(
  out: string,
  deployment: Deployment,
  forms: readonly Form[],
  image: string,
): Promise<Genesis> {
  const building = buildingFolder(out);
  try {
    const genesis = await writeDeployment(building, deployment);
    for (const form of forms) writeForm(building, form, deployment, image);
    renameSync(building, out);
    return genesis;
  } catch (error) {
    if (!(error instanceof GenesisError)) throw error;
    throw new CommandError(error.problems.join("\n"), ExitCode.usage);
  } finally {
    rmSync(building, { recursive: true, force: true });
  }
}

function nextSteps(out: string, deployment: Deployment): string {
  const { masters, clientTls, services } = deployment;
  const n = masters.length;
  const f = faultsTolerated(n);
  const useful = 3 * f + 1;
  const surplus = n > useful ? ` So would ${useful}; for one more, ${useful + 3} are needed.` : "";
  const first = masters[0]!;
  const isLocal = isLoopback(first.clientListenHost);
  const file = (name: string) =>
    isLocal ? `${HOST_FOLDER}/${name}` : shellWord(join(out, ADMIN_FOLDER, name));
  const client = isLocal ? "apiserver-client" : "client";
  const flags = clientTls
    ? ` \\\n       --cacert ${file("ca.crt")} --cert ${file(`${client}.crt`)} --key ${file(`${client}.key`)}`
    : "";
  // Its files, not the folder: that would come to lie in one that is there already.
  const copies = masters
    .map(({ name, host }) => {
      const target = host.includes(":") ? `'[${host}]:${HOST_FOLDER}/'` : `${host}:${HOST_FOLDER}/`;
      return (
        `     ssh ${host} mkdir -p -m 700 ${HOST_FOLDER}\n` +
        `     scp -p ${shellWord(join(out, name))}/* ${target}\n`
      );
    })
    .join("");
  const apiserver = clientTls
    ? `--etcd-servers=LOCAL --etcd-cafile=${HOST_FOLDER}/ca.crt \\\n` +
      `       --etcd-certfile=${HOST_FOLDER}/apiserver-client.crt --etcd-keyfile=${HOST_FOLDER}/apiserver-client.key`
    : "--etcd-servers=LOCAL";
  const local = formatEndpoint({
    host: first.clientListenHost === "::1" ? "::1" : "127.0.0.1",
    port: first.clientPort,
    tls: clientTls,
  });
  return `Keys, certificates and config files of ${n} masters are in ${out}.
${n} masters go on while ${f} of them crash${f === 1 ? "es, lies or is" : ", lie or are"} taken over.${surplus}

What to do next:
  1. Copy each master's folder to its host, and to no other (it holds private keys):
${copies}     To begin with a snapshot of etcd, restore it before the first start: kmmr restore --help
  2. On each host, start it${services === undefined ? " (--write systemd or --write pod makes a service of it)" : ""}:
${startCommands(services?.kinds, first.dataDir)
  .map((command) => `     ${command}\n`)
  .join("")}  3. Look at the cluster${isLocal ? ", on any of the hosts" : ""}:
     ${isLocal ? "kmmr" : ownCommand()} status --endpoints ${clientUrlOf(first, clientTls)}${flags}
     and, on the host of a master, at its page: kmmr console --config ${HOST_FOLDER}/kmmr.yaml
  4. Point each host's kube-apiserver at its own master:
     ${apiserver.replace("LOCAL", local)}
  5. Keep ${join(out, "ca")} and ${join(out, "operator")} offline: who has them can make client
     certificates, and change the settings. Remove the copies of the masters' folders here.
`;
}

async function init(options: InitOptions): Promise<void> {
  const { masters: hosts, cards, signatures } = options;
  const out = resolve(options.out);
  if (cards !== undefined) {
    initFromCards(out, cards, options);
    return;
  }
  if (hosts === undefined || (signatures ?? options.first) !== undefined) {
    const problem =
      hosts === undefined ? "name the hosts with --masters, or" : "--signatures and --first need";
    throw new CommandError(`${problem} the cards of several parties with --cards`, ExitCode.usage);
  }
  const { write = [], ...rest } = options;
  const forms = write.filter(isForm);
  const services = write.filter((kind): kind is ServiceKind => !isForm(kind));
  const deployment = deploymentOf(hosts, services.length === 0 ? rest : { ...rest, write: services });
  const genesis = await writeWhole(out, deployment, forms, options.image);
  if (options.output === "table") {
    process.stdout.write(nextSteps(out, deployment) + forms.map((form) => formText(out, form)).join(""));
    return;
  }
  const masters = deployment.masters.map((master) => ({
    name: master.name,
    folder: join(out, master.name),
    clientUrl: clientUrlOf(master, deployment.clientTls),
    peerUrl: formatEndpoint({ host: master.host, port: master.peerPort, tls: true }),
  }));
  const clusterId = genesis.clusterId.toString(16).padStart(16, "0");
  console.log(JSON.stringify({ out, clusterId, tolerates: faultsTolerated(masters.length), masters }));
}

/** Options that say how masters shall be. */
export function withMasterOptions(command: Command, forms: readonly Form[] = []): Command {
  return withServiceOptions(command, forms)
    .option("--data-dir <folder>", "where each master keeps its data, on its host", "/var/lib/kmmr")
    .option("--client-port <port>", "port for etcd clients", integerOption(1, 65_535), 2379)
    .option("--peer-port <port>", "port for the other masters", integerOption(1, 65_535), 2380)
    .option(
      "--console-port <port>",
      "port for the page of each master, on its own host only",
      integerOption(1, 65_535),
      2382,
    )
    .addOption(
      new Option(
        "--listen <address>",
        "where each master listens for the others: all of IPv4, or with :: all of IPv6 and IPv4 (default: :: for hosts given " +
          "by an IPv6 address, else 0.0.0.0)",
      ).choices(["0.0.0.0", "::"]),
    )
    .addOption(
      new Option(
        "--client-listen <address>",
        "where each master listens for clients: for the apiserver beside it, or with 0.0.0.0 or :: for other hosts, too",
      )
        .choices(["127.0.0.1", "::1", "0.0.0.0", "::"])
        .default("127.0.0.1"),
    )
    .addOption(
      new Option("--client-tls <on|off>", "TLS with certificates for clients")
        .choices(["on", "off"])
        .default("on"),
    );
}

/** The `init` command. */
export function initCommand(): Command {
  const command = new Command("init")
    .description("make keys, certificates and one config file per master for a new cluster")
    .option(
      "-m, --masters <hosts>",
      "hosts of the masters with commas between: HOST or NAME=HOST, with PARTY/ before it where several parties have some",
      parseMasters,
    )
    .requiredOption("--out <folder>", "new folder for everything that is made")
    .addOption(
      new Option(
        "--cards <files...>",
        "make only the genesis, from the masters that several parties have made with kmmr party new",
      ).conflicts([
        "masters",
        "dataDir",
        "clientPort",
        "peerPort",
        "consolePort",
        "listen",
        "clientListen",
        "clientTls",
        "write",
        "metricsPort",
      ]),
    )
    .option("--first <name>", "with --cards: the master that leads first, the best-connected one")
    .option(
      "--signatures <number>",
      "with --cards: how many operators have to sign a change (default: 3 of 4, 5 of 7, as masters agree)",
      integerOption(1, OPERATORS_MAX),
    );
  withMasterOptions(command, FORMS)
    .option(
      "--quota-mib <mib>",
      "size of the data above which only deletes are taken (default: 2048)",
      integerOption(1, 2 ** 20),
    )
    .option(
      "--clock-bound-ms <ms>",
      "how far a leader may bend the time by which leases end (default: 2000)",
      integerOption(CLOCK_BOUND_MS.min, CLOCK_BOUND_MS.max),
    )
    .addOption(outputOption())
    .action(init);
  return withExamples(
    command,
    [
      "kmmr init --masters cp1,cp2,cp3,cp4 --out cluster",
      "kmmr init --masters a=10.0.0.1,b=10.0.0.2,c=10.0.0.3,d=10.0.0.4 --out cluster",
      "kmmr init --masters cp1,cp2,cp3,cp4 --write systemd --out cluster",
      "kmmr init --cards cp1.card cp2.card cp3.card cp4.card --out cluster",
    ],
    [
      "0  everything is written",
      "1  could not be written",
      "2  wrong use: too few masters, a host that is none, a folder that cannot be used",
    ],
  );
}
