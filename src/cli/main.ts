/**
 * Start of the command: turns on the cache of compiled code before anything else is loaded.
 */
import { existsSync } from "node:fs";
import { enableCompileCache } from "node:module";
import { homedir } from "node:os";
import { join } from "node:path";

const root = join(import.meta.dirname, "..", "..");
const cache = existsSync(join(root, "src"))
  ? join(root, ".cache", "compile")
  : join(process.env.XDG_CACHE_HOME || join(homedir(), ".cache"), "kmmr", "compile");
enableCompileCache(cache);
// Masters that are started from here have it for their first file, too: to strip that one's types would take 15 MiB for good.
process.env.NODE_COMPILE_CACHE ??= cache;

// Before the program is loaded, or a master would do that twice while its kube-apiserver waits.
if (process.argv[2] === "node" && !process.argv.includes("--supervised")) {
  const { startAgainWithFlags } = await import("../node/v8-flags.ts");
  startAgainWithFlags();
}

const { run } = await import("./run.ts");
await run(process.argv);
