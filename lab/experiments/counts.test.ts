import assert from "node:assert/strict";
import { test } from "node:test";
import { countsIn, meanMsBetween } from "./counts.ts";

test("a master's time is that of the transactions between two looks, failed ones too", () => {
  const page = (sum: number, count: number) => `# HELP etcd_server_request_duration_seconds_sum type="Txn" 7
etcd_server_request_duration_seconds_sum{success="true",type="ReadonlyTxn"} ${9 * sum}
etcd_server_request_duration_seconds_sum{success="true",type="Txn"} ${sum}
etcd_server_request_duration_seconds_count{success="true",type="Txn"} ${count}
etcd_server_request_duration_seconds_sum{success="false",type="Txn"} ${2 * sum}
etcd_server_request_duration_seconds_count{success="false",type="Txn"} ${count}
`;
  const [before, after] = [countsIn(page(1, 100), "etcd"), countsIn(page(2, 350), "etcd")];
  assert.equal(meanMsBetween(before, after), 6);
  assert.equal(meanMsBetween(after, after), null);
});
