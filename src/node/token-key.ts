/**
 * A key that never leaves a hardware token, or wherever else it is: its file has the public half, and the command that has something
 * signed. That gets the bytes on its standard input and gives back the Ed25519 signature, 64 bytes as they are.
 */
import { spawnSync } from "node:child_process";
import { z } from "zod";
import { fromHex, toHex } from "../base/bytes.ts";
import { SIGNATURE_SIZE_BYTES, type Signer } from "../base/crypto.ts";
import { KeyError, NodeVerifier } from "./crypto.ts";

const SCHEMA = z.strictObject({
  publicKey: z.string().regex(/^[0-9a-f]{64}$/, "this is no Ed25519 key of 64 hexadecimal digits"),
  /** For the shell. */
  signWith: z.string().min(1),
});

/** Whether it is the file of such a key, and no key itself. */
export function isTokenKey(text: string): boolean {
  return text.trimStart().startsWith("{");
}

export function formatTokenKey(publicKey: Uint8Array, signWith: string): string {
  return `${JSON.stringify({ publicKey: toHex(publicKey), signWith }, undefined, 2)}\n`;
}

/** The 64 bytes that a command of the shell answers to these. @throws KeyError */
export function signByCommand(command: string, statement: Uint8Array): Uint8Array {
  const { status, signal, stdout } = spawnSync("sh", ["-c", command], {
    input: statement,
    stdio: ["pipe", "pipe", "inherit"],
  });
  if (status !== 0) {
    throw new KeyError(`the command that signs ended with ${signal ?? `exit code ${status}`}: ${command}`);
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

  /** The command may ask for a PIN at the terminal. @throws KeyError */
  sign(statement: Uint8Array): Uint8Array {
    const signature = signByCommand(this.#command, statement);
    if (new NodeVerifier().verify(this.publicKey, statement, signature)) return signature;
    throw new KeyError("the command that signs has signed with another key than the one in the file");
  }
}
