/** A state with users knows the clients of the store that it came from, and not the certificates that `kmmr init` has made. */
import type { AuthBook } from "../store/auth-book.ts";
import { loadConfig } from "./config.ts";
import { apiserverOf } from "./deployment.ts";
import { checkFiles } from "./member-files.ts";

/**
 * The users that the kube-apiservers of all masters would be: users are added once, for the whole cluster. To be read before a
 * state is made, which a file that is being replaced must not fail at its end. Throws ConfigError.
 */
export function apiserverUsers(configFile: string): readonly string[] {
  const config = loadConfig(configFile);
  const { caFile, requireClientCert = true } = config.client;
  // No certificate names a user then.
  if (caFile === undefined || !requireClientCert) return [];
  return checkFiles(config).genesis.members.map(({ name }) => apiserverOf(name));
}

/** Tells of those among them that would be denied everything. */
export function warnOfMissingUsers(
  auth: AuthBook,
  names: readonly string[],
  warn: (text: string) => void,
): void {
  if (!auth.isEnabled) return;
  const commands = names
    .filter((name) => auth.user(name) === undefined)
    .map((name) => `  etcdctl user add ${name} --no-password; etcdctl user grant-role ${name} root`);
  if (commands.length === 0) return;
  warn(`auth is enabled, and users are missing: a kube-apiserver with the new apiserver-client.crt would get "etcdserver: permission denied".
Once the masters serve, add those that are needed, at one master, with the certificate of admin/ (docs/backup.md#users):
${commands.join("\n")}`);
}
