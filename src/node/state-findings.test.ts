import assert from "node:assert/strict";
import { test } from "node:test";
import type { Inspection } from "../replica/inspection.ts";
import { StateFindings } from "./state-findings.ts";

test("a finding names the operation, its key and its revision as soon as they are known", () => {
  const findings = new StateFindings(() => ({ ask: () => {}, report: {} as Inspection["report"] }));
  const said = () => findings.status().findings.map(({ what, differences }) => [what, differences]);
  findings.trace({ kind: "diverged", cid: 7, operations: ["put a", "put b"], sinceBeginning: false });
  findings.trace({ kind: "mended", cid: 4, differences: [] });
  assert.deepEqual(said(), [["instance 7 (put a, put b) was executed otherwise than by other masters", []]]);
  const differences = [{ key: "c", revision: 9, found: undefined, right: undefined }];
  findings.trace({ kind: "miswritten", operations: ["operation 2 of 3 in instance 6 (put c)"], differences });
  assert.deepEqual(said(), [
    ["operation 2 of 3 in instance 6 (put c) was executed otherwise than by other masters", differences],
  ]);
});
