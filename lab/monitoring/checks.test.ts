/** The checks can fail. Those on a real cluster: npm run monitoring. */
import assert from "node:assert/strict";
import { mock, test } from "node:test";
import { Checks } from "./checks.ts";
import type { Definitions, Query } from "./definitions.ts";
import { becomes } from "./moves.ts";

const NONE: Definitions = { alerts: [], panels: [] };
const query = (name: string, expression: string): Query => ({ name, title: name, expression });
const MIXIN: Definitions = {
  alerts: [query("etcdHighNumberOfFailedHTTPRequests", "etcd_http_failed_total")],
  panels: [query("Up", "sum(etcd_server_has_leader)")],
};
/** Each query gives 1, so each alert is raised. */
const prometheus = { ask: async () => [{ labels: {}, value: 1 }] };

// Lines that say WRONG would mislead in the output of tests that pass.
mock.method(console, "log", () => {});

test("a panel of etcd that was given no fault is wrong", async () => {
  for (const [etcdBoard, exitCode] of [
    [{}, 1],
    [{ has_leader: becomes(1) }, 0],
  ] as const) {
    const checks = new Checks(prometheus, NONE, MIXIN);
    await checks.fault("a fault", { etcdBoard }, () => {});
    checks.finish();
    assert.equal(checks.exitCode, exitCode);
  }
});

test("a name that matches nothing in the mixin is wrong, unless some versions lack it", async () => {
  const signs = {
    alerts: ["etcdMisspelt", "etcdDatabaseQuotaLowSpace"],
    etcdBoard: { misspelt: becomes(1), proposals_pending: becomes(1) },
  };
  for (const [mixin, problems] of [
    [MIXIN, 2],
    [NONE, 0],
  ] as const) {
    const checks = new Checks(prometheus, NONE, mixin);
    await checks.fault("a fault", signs, () => {});
    assert.equal(checks.problems, problems);
  }
});

test("alerts on changes of the leader are excused only when the term has risen", async () => {
  const alerts = [query("KmmrLeadersChange", "changes"), query("etcdHighNumberOfLeaderChanges", "changes")];
  for (const hasRisen of [false, true]) {
    const checks = new Checks(prometheus, { alerts, panels: [] }, NONE);
    await checks.allIsQuiet(async () => hasRisen);
    assert.equal(checks.problems, hasRisen ? 0 : 2);
  }
});

test("the exit code is 2 when something is skipped and nothing is wrong", () => {
  const checks = new Checks(prometheus, NONE, MIXIN);
  checks.notFired("no tool", { etcdBoard: { has_leader: becomes(0) } });
  checks.finish();
  assert.equal(checks.exitCode, 2);
  checks.report("something", false);
  assert.equal(checks.exitCode, 1);
});
