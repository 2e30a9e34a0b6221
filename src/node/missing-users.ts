/** A state with users knows the clients of the store that it came from, and not the certificates that `kmmr init` has made. */
import type { AuthBook } from "../store/auth-book.ts";
import { loadConfig } from "./config.ts";
import { apiserverOf } from "./deployment.ts";
import { checkFiles } from "./member-files.ts";

/** Tells of the certificates that would be denied everything. Of all masters: users are added once, for the whole cluster. */
export function warnOfMissingUsers(auth: AuthBook, configFile: string, warn: (text: string) => void): void {
  if (!auth.isEnabled) return;
  const config = loadConfig(configFile);
  const { caFile, requireClientCert = true } = config.client;
  // No certificate names a user then.
  if (caFile === undefined || !requireClientCert) return;
  const names = checkFiles(config).genesis.members.map(({ name }) => apiserverOf(name));
  const commands = names
    .filter((name) => auth.user(name) === undefined)
    .map((name) => `  etcdctl user add ${name} --no-password; etcdctl user grant-role ${name} root`);
  if (commands.length === 0) return;
  warn(`auth is enabled, and users are missing: a kube-apiserver with the new apiserver-client.crt would get "etcdserver: permission denied".
Once the masters serve, add those that are needed, at one master, with the certificate of admin/ (docs/backup.md#users):
${commands.join("\n")}`);
}
