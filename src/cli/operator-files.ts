/** The files of operators' keys: made, put under a passphrase, or made for a key that is in a hardware token. */
import { createPrivateKey, randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { Command } from "commander";
import { fromHex, toHex } from "../base/bytes.ts";
import { publicKeyOf, signingKeyOf } from "../node/crypto.ts";
import { replaceFile } from "../node/folder.ts";
import { isProtected, protectKey, unprotectKey } from "../node/protected-key.ts";
import { formatTokenKey, isTokenKey } from "../node/token-key.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { tokenKey } from "./operator-key.ts";
import { type OutputFormat, outputOption, withExamples } from "./output-option.ts";
import { newPassphrase, readPassphrase } from "./passphrase.ts";
import { readAs } from "./read-as.ts";
import { shellWord } from "./shell-word.ts";

const HEX_KEY = /^[0-9a-f]{64}$/i;

interface FileOptions {
  readonly output: OutputFormat;
}

function mustBeNew(file: string): void {
  if (!existsSync(file)) return;
  throw new CommandError(`${file} is there already: keys are never overwritten`, ExitCode.usage);
}

function tell(file: string, publicKey: Uint8Array, { output }: FileOptions): void {
  if (output === "json") console.log(JSON.stringify({ file, key: toHex(publicKey) }));
  else {
    console.log(`${file} is for its operator alone. The public half, for the others, is
${toHex(publicKey)}
It signs nothing before it is one of the cluster's: kmmr operator add ${shellWord(file)}`);
  }
}

async function makeKey(
  file: string,
  options: FileOptions & { readonly passphrase?: boolean },
): Promise<void> {
  mustBeNew(file);
  const passphrase = options.passphrase ? newPassphrase(file) : undefined;
  const { createIdentityKey, writePrivateFile } = await import("../node/pki.ts");
  const { key, publicKey } = createIdentityKey();
  writePrivateFile(file, passphrase === undefined ? key : protectKey(createPrivateKey(key), passphrase));
  tell(file, publicKey, options);
}

/** Gives a key a passphrase, or another one. */
function changePassphrase(file: string): void {
  const text = readAs("", file, String);
  if (isTokenKey(text)) throw new CommandError(`${file}: its token has a PIN of its own`, ExitCode.usage);
  const key = readAs("", file, (pem) =>
    signingKeyOf(isProtected(pem) ? unprotectKey(pem, readPassphrase(file)) : pem),
  );
  replaceFile(file, protectKey(key, newPassphrase(file)));
  console.log(`${file} is readable with the new passphrase only. Destroy its old copies`);
}

interface TokenOptions extends FileOptions {
  readonly publicKey: string;
  readonly signWith: string;
}

async function useToken(file: string, { publicKey: named, signWith, output }: TokenOptions): Promise<void> {
  mustBeNew(file);
  const publicKey = HEX_KEY.test(named)
    ? fromHex(named.toLowerCase())!
    : readAs("--public-key: ", named, publicKeyOf);
  const text = formatTokenKey(publicKey, signWith);
  // One that cannot sign is better found now than when a master is dead.
  tokenKey(text).sign(randomBytes(32));
  const { writePrivateFile } = await import("../node/pki.ts");
  writePrivateFile(file, text);
  tell(file, publicKey, { output });
}

/** The commands of `kmmr operator` that ask no master. */
export function operatorFileCommands(): readonly Command[] {
  const newCommand = new Command("new")
    .description("make a key for an operator: it counts once it was added")
    .argument("<file>", "where to write it")
    .option("--passphrase", "ask for a passphrase, without which the file is worth nothing")
    .addOption(outputOption())
    .action(makeKey);
  const passphraseCommand = new Command("passphrase")
    .description("put an operator's key under a passphrase, or another one")
    .argument("<file>", "the key, such as cluster/operator/operator.key")
    .action(changePassphrase);
  const tokenCommand = new Command("token")
    .description("use an Ed25519 key that stays in a hardware token")
    .argument("<file>", "where to write how it signs: name this file wherever an operator's key is asked for")
    .requiredOption("--public-key <key>", "its public half: 64 digits, or a file in PEM")
    .requiredOption(
      "--sign-with <command>",
      "what signs: it reads the file {in}, and writes the 64 bytes of the signature to {out} (without these: as in a pipe)",
    )
    .addOption(outputOption())
    .action(useToken);
  return [
    withExamples(newCommand, ["kmmr operator new spare.key", "kmmr operator new spare.key --passphrase"]),
    withExamples(passphraseCommand, ["kmmr operator passphrase cluster/operator/operator.key"]),
    withExamples(tokenCommand, [
      "kmmr operator token token.json --public-key token.pem --sign-with 'pkcs11-tool --login --sign --mechanism EDDSA --id 01 -i {in} -o {out}'",
    ]),
  ];
}
