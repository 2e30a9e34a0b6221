/** PyPI's etcd3 by its own tests. */
import { readdirSync } from "node:fs";
import { delimiter, join } from "node:path";
import { etcdCacheFolder } from "../../src/cli/etcd-binaries.ts";
import { type OtherClient, runProgram, runStep } from "./client.ts";
import { createPython, pythonOf, pythonProblem } from "./python.ts";

const SOURCE = "etcd3-0.12.0";
const PACKAGES = [
  "etcd3==0.12.0",
  "protobuf<3.21",
  "pytest",
  "hypothesis",
  "mock",
  "tenacity",
  "six",
  "setuptools<80",
];

export const pythonEtcd3: OtherClient = {
  name: "PyPI etcd3",
  clientTls: false,
  isOutOfDate: true,
  missing: pythonProblem,
  install: async (folder) => {
    await createPython(folder, PACKAGES);
    // Only the source has the tests.
    const get = [
      "-m",
      "pip",
      "download",
      "--quiet",
      "--no-deps",
      "--no-binary",
      ":all:",
      "--no-build-isolation",
      "etcd3==0.12.0",
    ];
    await runStep(pythonOf(folder), get, folder);
    await runStep("tar", ["xzf", `${SOURCE}.tar.gz`], folder);
  },
  complaints: async ({ folder, cluster }) => {
    const cwd = join(folder, readdirSync(folder).find((name) => name === SOURCE)!);
    const { clientUrl } = cluster.members[0]!;
    // Half of its tests ask the address in the environment, and half the default one: only the first half is for us.
    const env = {
      ...process.env,
      PYTHON_ETCD_HTTP_URL: clientUrl,
      TEST_ETCD_VERSION: "v3.7.4",
      PATH: `${etcdCacheFolder}${delimiter}${process.env.PATH}`,
    };
    const tests = ["-m", "pytest", "-q", "-p", "no:cacheprovider", "tests/test_etcd3.py::TestEtcd3"];
    const { output } = await runProgram(pythonOf(folder), tests, { cwd, env, timeoutMs: 400_000 });
    if (!/\d+ passed/.test(output)) throw new Error(`its tests did not run:\n${output.slice(-2_000)}`);
    return [...output.matchAll(/^(?:FAILED|ERROR) \S+::(\w+)/gm)].map(([, test]) => test!);
  },
};
