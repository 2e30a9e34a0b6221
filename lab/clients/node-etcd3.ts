/** npm's etcd3: its ordinary use. Its package has no tests of its own. */
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { type OtherClient, runProgram, runStep } from "./client.ts";

export const nodeEtcd3: OtherClient = {
  name: "npm etcd3",
  clientTls: false,
  missing: () => undefined,
  install: async (folder) => {
    await runStep("npm", ["init", "--yes"], folder);
    await runStep("npm", ["install", "--no-audit", "--no-fund", "etcd3@1.1.2"], folder);
  },
  complaints: async ({ folder, cluster }) => {
    const hosts = cluster.members.map(({ clientUrl }) => clientUrl).join(",");
    const env = {
      ...process.env,
      HOSTS: hosts,
      PACKAGE: join(folder, "node_modules", "etcd3", "lib", "index.js"),
    };
    const script = fileURLToPath(new URL("./node-etcd3-use.ts", import.meta.url));
    const { code, output } = await runProgram(process.execPath, [script], {
      cwd: folder,
      env,
      timeoutMs: 60_000,
    });
    return code === 0
      ? []
      : [
          output
            .trim()
            .split("\n")
            .find((line) => line.includes("Error")) ?? `exit code ${code}`,
        ];
  },
};
