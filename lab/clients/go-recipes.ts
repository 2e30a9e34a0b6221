/** etcd's own client in Go, with its locks, elections, transactional memory, queues and barriers. */
import { spawnSync } from "node:child_process";
import { buildClient } from "../robustness/build.ts";
import { type OtherClient, runProgram } from "./client.ts";

export const goRecipes: OtherClient = {
  name: "Go clientv3",
  clientTls: true,
  missing: () => (spawnSync("go", ["version"]).status === 0 ? undefined : "no Go"),
  // The program is ours, and is built anew for each run.
  install: async () => {},
  complaints: async ({ folder, cluster }) => {
    const { cacert, cert, key } = cluster.tls!;
    const parameters = [cacert, cert, key, ...cluster.members.map(({ clientUrl }) => clientUrl)];
    const { code, output } = await runProgram(buildClient("recipes"), parameters, {
      cwd: folder,
      timeoutMs: 300_000,
    });
    return code === 0 ? [] : [output.trim().replaceAll("\n", "; ") || `exit code ${code}`];
  },
};
