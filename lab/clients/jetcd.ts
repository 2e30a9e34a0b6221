/** jetcd, the client for Java: its ordinary use, with client certificates. Its packages have no tests. */
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { type OtherClient, runProgram, runStep } from "./client.ts";

const PROJECT = `<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>kmmr</groupId>
  <artifactId>jetcd-use</artifactId>
  <version>1</version>
  <dependencies>
    <dependency><groupId>io.etcd</groupId><artifactId>jetcd-core</artifactId><version>0.8.7</version></dependency>
  </dependencies>
</project>
`;

export const jetcd: OtherClient = {
  name: "jetcd",
  clientTls: true,
  missing: () => {
    const isThere = ["javac", "mvn"].every((program) => spawnSync(program, ["-version"]).status === 0);
    return isThere ? undefined : "no Java 25 with Maven";
  },
  install: async (folder) => {
    writeFileSync(join(folder, "pom.xml"), PROJECT);
    await runStep("mvn", ["-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=jars"], folder);
  },
  complaints: async ({ folder, cluster }) => {
    const { cacert, cert, key } = cluster.tls!;
    const program = fileURLToPath(new URL("./JetcdUse.java", import.meta.url));
    const endpoints = cluster.members.map(({ clientUrl }) => clientUrl);
    const parameters = ["-cp", join(folder, "jars", "*"), program, cacert, cert, key, ...endpoints];
    const { code, output } = await runProgram("java", parameters, { cwd: folder, timeoutMs: 180_000 });
    if (code === 0) return [];
    const lines = output.trim().split("\n");
    const first = lines.findIndex((line) => line.startsWith("Exception"));
    return [first < 0 ? `exit code ${code}` : lines.slice(first, first + 3).join(" ")];
  },
};
