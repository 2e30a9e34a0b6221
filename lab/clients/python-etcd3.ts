/** PyPI's etcd3 by all of its own tests. */
import { writeFileSync } from "node:fs";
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
  // Its locks wait in a way that later ones do not know.
  "tenacity==6.3.1",
  "six",
  "setuptools<80",
];

/** Tests that KmMR fails by design, with this refusal: alarms follow from what the masters store (docs/etcd-compatibility.md). */
const RAISE_ALARMS = new Set([
  "TestAlarms.test_create_alarm_all_members",
  "TestAlarms.test_create_alarm_specific_member",
  "TestAlarms.test_list_alarms",
  "TestAlarms.test_disarm_alarm",
]);
const REFUSAL = "alarms are raised by what the masters store, not by clients";

/** For pytest, so that the tests themselves stay as they are. */
const PLUGIN = `
import os, urllib.parse
import etcd3, hypothesis

# Many tests know only the default address, where somebody's etcd may be. The others wait 5 s for an answer.
url = urllib.parse.urlparse(os.environ["ETCDCTL_ENDPOINTS"])
defaults = etcd3.client.__defaults__
etcd3.client.__defaults__ = (url.hostname, url.port, *defaults[2:5], 5, *defaults[6:])

# Today's Hypothesis would not start the tests that use one client for all their examples.
hypothesis.settings.register_profile("lab", suppress_health_check=list(hypothesis.HealthCheck))
hypothesis.settings.load_profile("lab")
`;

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
  complaints: async ({ folder, cluster, scratch }) => {
    const { clientUrl } = cluster.members[0]!;
    writeFileSync(join(scratch, "lab_plugin.py"), PLUGIN);
    const env = {
      ...process.env,
      ETCDCTL_ENDPOINTS: clientUrl,
      TEST_ETCD_VERSION: "v3.7.5",
      PYTHONPATH: scratch,
      PATH: `${etcdCacheFolder}${delimiter}${process.env.PATH}`,
    };
    const tests = ["-m", "pytest", "-q", "-p", "no:cacheprovider", "-p", "lab_plugin", "tests"];
    const cwd = join(folder, SOURCE);
    const { output } = await runProgram(pythonOf(folder), tests, { cwd, env, timeoutMs: 400_000 });
    const summary = /^.*\d+ passed.*$/m.exec(output)?.[0];
    if (summary === undefined) throw new Error(`its tests did not run:\n${output.slice(-2_000)}`);
    const failed = [...output.matchAll(/^(?:FAILED|ERROR) \S+?::(\w+)::(\w+)/gm)].map(
      ([, group, test]) => `${group}.${test}`,
    );
    // By the reason, too: such a test may fail for something else.
    const refused = failed.filter(
      (test) => RAISE_ALARMS.has(test) && reportOf(test, output).includes(REFUSAL),
    );
    const excuse = refused.length === 0 ? "" : `; excused, as clients raise no alarms: ${refused.join(", ")}`;
    process.stdout.write(`PyPI etcd3 on ${cluster.name}: ${summary}${excuse}\n`);
    return failed.filter((test) => !refused.includes(test));
  },
};

/** What pytest printed about the failure of a test, under a line such as `___ Class.test ___`. */
function reportOf(test: string, output: string): string {
  return output.split(/^_+ (?=\w+\.test_)/m).find((part) => part.startsWith(`${test} `)) ?? "";
}
