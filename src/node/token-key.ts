/**
 * A key that never leaves a hardware token, or wherever else it is: its file has the public half, and the command that has something
 * signed. That gets the bytes in the file `{in}` and writes the Ed25519 signature into `{out}`, 64 bytes as they are. One that names
 * neither file has standard input and output for them.
 */
import { spawnSync } from "node:child_process";
import {
  closeSync,
  constants,
  fstatSync,
  lstatSync,
  mkdtempSync,
  openSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join, resolve } from "node:path";
import { z } from "zod";
import { fromHex, toHex } from "../base/bytes.ts";
import { SIGNATURE_SIZE_BYTES, type Signer } from "../base/crypto.ts";
import { KeyError, NodeVerifier } from "./crypto.ts";
import { errorCode } from "./folder.ts";

const SCHEMA = z.strictObject({
  publicKey: z.string().regex(/^[0-9a-f]{64}$/, "this is no Ed25519 key of 64 hexadecimal digits"),
  /** For the shell. */
  signWith: z.string().min(1),
});

/** Whether it is the file of such a key, and no key itself. */
export function isTokenKey(text: string): boolean {
  return text.trimStart().startsWith("{");
}

const isAnothers = (uid: number): boolean => uid !== 0 && uid !== process.geteuid?.();

function refusal(why: string): KeyError {
  return new KeyError(
    `it names a command that would run as you, and ${why}. If you have read that command and it is yours, use a copy that you alone may write, in a folder of your own`,
  );
}

/** Who can rename anything on the way can have the path lead to a text of his choice for a moment. So from the top down. */
function checkWay(folder: string): void {
  if (dirname(folder) !== folder) checkWay(dirname(folder));
  const found = lstatSync(folder);
  if (isAnothers(found.uid)) throw refusal(`lies in a folder of user ${found.uid} (${folder})`);
  // With the sticky bit, as in /tmp, each renames only what is his own.
  if (found.isDirectory() && (found.mode & 0o1002) === 0o002) throw refusal(`anybody may write ${folder}`);
}

/**
 * The text of a token's file whose command may be run: one of this user or of root, which nobody else may write, and so are all
 * folders above it. Throws KeyError, or what the system says.
 */
export function readTokenFile(file: string): string {
  const named = resolve(dirname(file));
  checkWay(named);
  const folder = realpathSync(named);
  checkWay(folder);
  let descriptor: number;
  try {
    // Anybody can lay a link to a text of his own choice that belongs to root, as in /proc.
    descriptor = openSync(
      join(folder, basename(file)),
      constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK,
    );
  } catch (error) {
    throw errorCode(error) === "ELOOP" ? refusal("is a link") : error;
  }
  try {
    const { uid, mode } = fstatSync(descriptor);
    if (isAnothers(uid)) throw refusal(`belongs to user ${uid}`);
    if ((mode & 0o022) !== 0) throw refusal("others may write it");
    return readFileSync(descriptor, "utf8");
  } finally {
    closeSync(descriptor);
  }
}

export function formatTokenKey(publicKey: Uint8Array, signWith: string): string {
  return `${JSON.stringify({ publicKey: toHex(publicKey), signWith }, undefined, 2)}\n`;
}

/** Leaves the terminal to the command: pkcs11-tool asks for the PIN on its standard input and output, and nowhere else. */
function runWithFiles(command: string, statement: Uint8Array) {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-sign-"));
  try {
    const [input, output] = [join(folder, "in"), join(folder, "out")];
    writeFileSync(input, statement);
    writeFileSync(output, "");
    const script = command.replaceAll("{in}", () => '"$1"').replaceAll("{out}", () => '"$2"');
    // Our own standard output may be read by a program.
    const { status, signal } = spawnSync("sh", ["-c", script, "sh", input, output], { stdio: [0, 2, 2] });
    return { status, signal, stdout: readFileSync(output) };
  } finally {
    rmSync(folder, { recursive: true });
  }
}

/** The 64 bytes that a command of the shell answers to these. @throws KeyError */
export function signByCommand(command: string, statement: Uint8Array): Uint8Array {
  const { status, signal, stdout } = /\{(in|out)\}/.test(command)
    ? runWithFiles(command, statement)
    : spawnSync("sh", ["-c", command], { input: statement, stdio: ["pipe", "pipe", "inherit"] });
  if (status !== 0) {
    const end = signal ?? `exit code ${status}`;
    throw new KeyError(`the command that signs ended with ${end}: ${command}`);
  }
  const signature = new Uint8Array(stdout);
  if (signature.length !== SIGNATURE_SIZE_BYTES) {
    throw new KeyError(`the command that signs gave ${signature.length} bytes, not ${SIGNATURE_SIZE_BYTES}`);
  }
  return signature;
}

export class TokenSigner implements Signer {
  readonly publicKey: Uint8Array;
  readonly #command: string;

  /** Takes the text of the key's file. @throws SyntaxError, ZodError */
  constructor(text: string) {
    const { publicKey, signWith } = SCHEMA.parse(JSON.parse(text));
    this.publicKey = fromHex(publicKey)!;
    this.#command = signWith;
  }

  /** Whether the command signs only what is short. */
  get isLimited(): boolean {
    return this.#command.includes("pkcs11-tool");
  }

  /** The command may ask for a PIN at the terminal. @throws KeyError */
  sign(statement: Uint8Array): Uint8Array {
    const signature = signByCommand(this.#command, statement);
    if (new NodeVerifier().verify(this.publicKey, statement, signature)) return signature;
    throw new KeyError("the command that signs has signed with another key than the one in the file");
  }
}
