/** OpenStack's client, which speaks JSON, by all of its own tests and one of ours. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { type OtherClient, runProgram } from "./client.ts";
import { createPython, pythonOf, pythonProblem } from "./python.ts";

const PACKAGES = ["etcd3gw==2.8.0", "pytest", "oslotest", "testtools"];

/** It takes each chunk of HTTP for an answer, and its own tests watch short values only. */
const LONG_ANSWERS = `
import os, threading
import etcd3gw

def test_long_answers_of_a_watch():
    client = etcd3gw.client(port=int(os.environ["TOOZ_TEST_ETCD_PORT"]), timeout=10)
    values = [b"v" * size for size in (1, 52_000, 1_400_000, 2)]
    for value in values:
        client.put("long", value)
    events, cancel = client.watch("long", start_revision=1)
    timer = threading.Timer(10, cancel)
    timer.start()
    seen = [event["kv"]["value"] for _, event in zip(values, events)]
    timer.cancel()
    cancel()
    assert [len(value) for value in seen] == [len(value) for value in values]
`;

export const etcd3gw: OtherClient = {
  name: "etcd3gw",
  clientTls: false,
  missing: pythonProblem,
  install: (folder) => createPython(folder, PACKAGES),
  complaints: async ({ folder, cluster, scratch }) => {
    const { clientUrl } = cluster.members[0]!;
    const env = {
      ...process.env,
      TOOZ_TEST_HTTP_URL: clientUrl,
      TOOZ_TEST_ETCD_PORT: new URL(clientUrl).port,
    };
    const ours = join(scratch, "test_long.py");
    writeFileSync(ours, LONG_ANSWERS);
    const tests = [
      "-m",
      "pytest",
      "-q",
      "-rfEs",
      "-p",
      "no:cacheprovider",
      "--pyargs",
      "etcd3gw.tests",
      ours,
    ];
    const { code, output } = await runProgram(pythonOf(folder), tests, {
      cwd: scratch,
      env,
      timeoutMs: 400_000,
    });
    const summary = /^.*\d+ passed.*$/m.exec(output)?.[0];
    if (summary === undefined) throw new Error(`its tests did not run:\n${output.slice(-2_000)}`);
    process.stdout.write(`etcd3gw on ${cluster.name}: ${summary}\n`);
    // They skip themselves where they find no store.
    const complaints = output.match(/^(FAILED|ERROR|SKIPPED) .*$/gm) ?? [];
    return code === 0 || complaints.length > 0 ? complaints : [summary];
  },
};
