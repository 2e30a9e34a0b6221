/** `kmmr certificates`: when those of clients' connections end, and new ones in their place. */
import { join } from "node:path";
import { Command, Option } from "commander";
import { newAuthorityKey, tokenAuthorityKey } from "../node/authority.ts";
import {
  certificatesIn,
  renewCertificates,
  replaceAuthorities,
  retireAuthorities,
  TooEarlyError,
} from "../node/certificate-files.ts";
import { KeyError } from "../node/crypto.ts";
import { AUTHORITY_FOLDER } from "../node/deployment.ts";
import { fileProblem } from "../node/folder.ts";
import type { TrustedHost } from "../node/server-hosts.ts";
import { HOST_FOLDER } from "../node/services.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { parseMaster } from "./init.ts";
import { integerOption, type OutputFormat, outputOption, withExamples } from "./output-option.ts";
import { newPassphrase, readPassphrase } from "./passphrase.ts";
import { readAs } from "./read-as.ts";
import { formatTable, printable } from "./table.ts";

const DAY_MS = 24 * 60 * 60 * 1000;
const KUBEADM_COPIES = `A kube-apiserver that kubeadm made has copies of its own. On its host, each time and before it is restarted:
  cp -p ${HOST_FOLDER}/ca.crt ${HOST_FOLDER}/apiserver-client.* /etc/kubernetes/pki/kmmr`;

interface CertificateOptions {
  readonly cluster: string;
  readonly output: OutputFormat;
}

interface ShowOptions extends CertificateOptions {
  readonly days: number;
}

/** What is missing in the folder is the user's to correct. */
async function inFolder<T>(act: () => T | Promise<T>): Promise<T> {
  try {
    return await act();
  } catch (error) {
    if (error instanceof TooEarlyError) throw new CommandError(error.message, ExitCode.usage);
    if (error instanceof KeyError) {
      throw new CommandError(
        `--cluster: ${printable(error.message)}; correct that, and do it again`,
        ExitCode.usage,
      );
    }
    if (!(error instanceof Error) || !("path" in error)) throw error;
    throw new CommandError(
      `--cluster: ${String(error.path)}: ${fileProblem(error)}; the folder of kmmr init is wanted, with "ca" in it. If that is lost: kmmr certificates replace`,
      ExitCode.usage,
    );
  }
}

async function show(options: ShowOptions): Promise<void> {
  const found = await inFolder(() => certificatesIn(options.cluster));
  const rows = found.map(({ path, endsAtMs }) => ({
    file: path,
    endsAt: new Date(endsAtMs).toISOString(),
    daysLeft: Math.floor((endsAtMs - Date.now()) / DAY_MS),
  }));
  const soon = rows.filter(({ daysLeft }) => daysLeft < options.days);
  if (soon.length > 0) process.exitCode = ExitCode.failure;
  if (options.output === "json") {
    console.log(JSON.stringify(rows));
    return;
  }
  const cells = rows.map(({ file, endsAt, daysLeft }) => [file, endsAt.slice(0, 10), String(daysLeft)]);
  console.log(formatTable(["CERTIFICATE", "ENDS", "DAYS LEFT"], cells, ["DAYS LEFT"]));
  if (soon.length > 0)
    console.log(`${soon.length} of them end within ${options.days} days: kmmr certificates renew`);
}

async function renew(
  options: CertificateOptions & { readonly trustHost?: readonly TrustedHost[] },
): Promise<void> {
  const { cluster } = options;
  let passphrase: string | undefined;
  const askOnce = () => (passphrase ??= readPassphrase(join(cluster, AUTHORITY_FOLDER)));
  const { renewed, missing, hosts, notRenewed, widened } = await inFolder(() =>
    renewCertificates(cluster, askOnce, options.trustHost),
  );
  if (missing.length > 0) process.exitCode = ExitCode.failure;
  const left = notRenewed.map(({ path, endsAtMs }) => ({
    file: path,
    endsAt: new Date(endsAtMs).toISOString(),
  }));
  if (options.output === "json") {
    console.log(JSON.stringify({ masters: renewed, missing, hosts, notRenewed: left, widened }));
    return;
  }
  const except = left.length === 0 ? "" : ", except those named below";
  console.log(
    `New certificates are in ${cluster}, for ${[...renewed, "the operator"].join(", ")}${except}. The old ones stay good until they end.`,
  );
  if (left.length > 0) {
    const cells = left.map(({ file, endsAt }) => [file, endsAt.slice(0, 10)]);
    console.log(
      `NOT renewed is what other authorities have issued. That is yours to renew:\n${formatTable(["IN THE FILE", "ENDS"], cells)}`,
    );
  }
  if (widened.length > 0) {
    console.log(`An authority of ${join(cluster, AUTHORITY_FOLDER)} was ADDED to these files, which were not here or trusted the one that it replaces.
Look at them before you copy them: ${widened.join(", ")}`);
  }
  const signed = Object.entries(hosts).map(([name, list]) => [name, list.join(", ")]);
  if (signed.length > 0) {
    console.log(
      `Copy none that is good for another master's host:\n${formatTable(["MASTER", "HOSTS"], signed)}`,
    );
  }
  if (renewed.length > 0) {
    console.log(`Copy *.crt and *.key of each master's folder over those of its host, in any order. Nothing is restarted: a master reads
them within half a minute, a kube-apiserver with its next connection.
${KUBEADM_COPIES}`);
  }
  if (missing.length === 0) return;
  console.log(`NOT renewed, for their old certificates are not here: ${missing.join(", ")}. Fetch them, without keys, and do it again:
${missing.map((name) => `  mkdir -p ${join(cluster, name)} && scp 'HOST:${HOST_FOLDER}/*.crt' ${join(cluster, name)}/`).join("\n")}
Of a master that is gone for good remove ${join(cluster, AUTHORITY_FOLDER, "clients-of-NAME.*")} instead.`);
}

interface ReplaceOptions extends CertificateOptions {
  readonly passphrase?: boolean;
  readonly publicKey?: string;
  readonly signWith?: string;
}

async function replace({ cluster, passphrase, publicKey, signWith, output }: ReplaceOptions): Promise<void> {
  if ((publicKey === undefined) !== (signWith === undefined)) {
    throw new CommandError("--public-key and --sign-with go together", ExitCode.usage);
  }
  const folder = join(cluster, AUTHORITY_FOLDER);
  const kept =
    signWith === undefined
      ? newAuthorityKey(passphrase ? newPassphrase(folder) : undefined)
      : readAs("--public-key: ", publicKey!, (pem) => tokenAuthorityKey(pem, signWith));
  const notAdded = await inFolder(() => replaceAuthorities(cluster, kept));
  const text = `New authorities are in ${folder}. The old ones are still trusted. So that nobody is shut out:
  1. Copy *.crt of each master's folder to its host. Restart the kube-apiservers, one by one: they read ca.crt only when they start.
  2. kmmr certificates renew, and copy as it says.
  3. kmmr certificates retire, and copy as it says.
${KUBEADM_COPIES}`;
  console.log(output === "json" ? JSON.stringify({ authorities: folder, notAdded }) : text);
  if (output !== "json" && notAdded.length > 0)
    console.log(`NOT added where the old one had been taken out: ${notAdded.join(", ")}`);
}

async function retire({ cluster, output }: CertificateOptions): Promise<void> {
  await inFolder(() => retireAuthorities(cluster));
  const text = `The files in ${cluster} trust the old authorities no more. Copy *.crt of each master's folder to its host.
Where a key was stolen, restart masters and kube-apiservers then, one by one: connections that are open stay so.
${KUBEADM_COPIES}`;
  console.log(output === "json" ? JSON.stringify({ retired: true }) : text);
}

/** The `certificates` command. */
export function certificatesCommand(): Command {
  const command = new Command("certificates").description(
    "certificates between clients and masters: when they end, and new ones",
  );
  const withFolder = (child: Command) =>
    child
      .option("--cluster <folder>", "that kmmr init or kmmr party new made, with its authorities", "cluster")
      .addOption(outputOption());
  command.addCommand(
    withExamples(
      withFolder(new Command("show").description("say when each ends"))
        .option("--days <n>", "exit with 1 if one ends within so many days", integerOption(0, 36_500), 30)
        .action(show),
      ["kmmr certificates show", "kmmr certificates show --days 90 --output json"],
      ["0  none ends soon", "1  some do", "2  wrong use"],
    ),
  );
  command.addCommand(
    withExamples(
      withFolder(new Command("renew").description("make new ones for all, with the same authorities"))
        .option(
          "--trust-host <name=host...>",
          "after replace: this host is that master's, though another one has it, too",
          (text, before: readonly TrustedHost[] = []) => [...before, parseMaster(text)],
        )
        .action(renew),
      ["kmmr certificates renew", "kmmr certificates renew --cluster mine"],
      [
        "0  all that these authorities have issued are new",
        "1  some are not: the text says whose",
        "2  wrong use",
      ],
    ),
  );
  const replaceCommand = withFolder(new Command("replace"))
    .description("make new authorities: the old keys are lost, stolen, or not kept safely enough")
    .addOption(new Option("--passphrase", "put the new keys under a passphrase").conflicts("signWith"))
    .option("--public-key <file>", "of a key on the curve P-256 that stays in a hardware token, in PEM")
    .option(
      "--sign-with <command>",
      "what signs with it: it reads a SHA-256 in the file {in}, and writes 64 bytes to {out} (without these: as in a pipe)",
    )
    .action(replace);
  const retireCommand = withFolder(new Command("retire"))
    .description("end the trust in authorities that were replaced, once all have renewed certificates")
    .action(retire);
  command.addCommand(
    withExamples(replaceCommand, ["kmmr certificates replace", "kmmr certificates replace --passphrase"]),
  );
  command.addCommand(withExamples(retireCommand, ["kmmr certificates retire"]));
  return command;
}
