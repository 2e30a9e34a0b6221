/**
 * Loaded into masters on machines of their own, which no demo can tell to lie: SIGUSR2 does. The lie stands behind the "?" of
 * this file's address. Once it was told, a file beside its data says so.
 */
import { writeFileSync } from "node:fs";
import type { LieName } from "../../src/lies/lies.ts";

process.once("SIGUSR2", async () => {
  const { lie } = await import("../../src/lies/liar.ts");
  const { loadConfig } = await import("../../src/node/config.ts");
  const configFile = process.argv[process.argv.indexOf("--config") + 1]!;
  const name = new URL(import.meta.url).search.slice(1) as LieName;
  lie(name, configFile, () => writeFileSync(`${loadConfig(configFile).dataDir}.lied`, ""));
});
