/** The keys that operators sign with: a file, one under a passphrase, or one that says how a hardware token signs. */
import type { Signer } from "../base/crypto.ts";
import { KeyError, NodeHasher, NodeSigner } from "../node/crypto.ts";
import { isProtected, unprotectKey } from "../node/protected-key.ts";
import { isTokenKey, readTokenFile, TokenSigner } from "../node/token-key.ts";
import { shortened } from "../replica/signed-change.ts";
import { CommandError } from "./exit-code.ts";
import { readPassphrase } from "./passphrase.ts";
import { readAs } from "./read-as.ts";

/** Signs changes. One behind pkcs11-tool signs the digest of a long one, which `orShortened` takes for it. */
export interface OperatorKey extends Signer {
  readonly publicKey: Uint8Array;
}

/**
 * Asks for the passphrase where there is one.
 * @param option what the file was named by, as it stands before it in messages
 */
export function readOperatorKey(option: string, file: string): OperatorKey {
  const text = readAs(option, file, String);
  if (isTokenKey(text)) return readAs(option, file, () => tokenKey(readTokenFile(file)));
  return fileKey(option, file, text);
}

/** A key whose file may come from somebody else. That of a token gives its public half only: its command is never run. */
export function readOthersKey(file: string): {
  readonly publicKey: Uint8Array;
  readonly signer?: OperatorKey;
} {
  const text = readAs("", file, String);
  if (isTokenKey(text)) return { publicKey: readAs("", file, () => new TokenSigner(text).publicKey) };
  const signer = fileKey("", file, text);
  return { publicKey: signer.publicKey, signer };
}

function fileKey(option: string, file: string, text: string): OperatorKey {
  const passphrase = isProtected(text) ? readPassphrase(file) : undefined;
  return readAs(
    option,
    file,
    (pem) => new NodeSigner(passphrase === undefined ? pem : unprotectKey(pem, passphrase)),
  );
}

/** What signs by the text of a token's file. What goes wrong there ends the command with a message. */
export function tokenKey(text: string): OperatorKey {
  const token = new TokenSigner(text);
  const sign = (change: Uint8Array) => {
    try {
      // Not for all: a digest counts from rules 11 on, which a liar can hold back in an older cluster.
      return token.sign(token.isLimited ? shortened(change, new NodeHasher()) : change);
    } catch (error) {
      throw error instanceof KeyError ? new CommandError(error.message) : error;
    }
  };
  return { publicKey: token.publicKey, sign };
}
