import assert from "node:assert/strict";
import { test } from "node:test";
import { countErrors, kindsBetween, lastLineOf } from "./storage-errors.ts";

const TIMED_OUT = 'E1229 err="rpc error: code = Unavailable desc = etcdserver: request timed out"\n';
const failures = (operation: string, count: number) =>
  `etcd_request_errors_total{group="",operation="${operation}",resource="pods"} ${count}\n`;

test("an error counts for each round in which it comes, and for no other", () => {
  const first = countErrors(TIMED_OUT, failures("get", 2) + failures("list", 0));
  assert.deepEqual(kindsBetween(new Map(), first), [
    "etcdserver: request timed out",
    "etcd_request_errors_total get",
  ]);
  assert.deepEqual(kindsBetween(first, first), []);
  const second = countErrors(TIMED_OUT.repeat(2), failures("get", 2) + failures("list", 1));
  assert.deepEqual(kindsBetween(first, second), [
    "etcdserver: request timed out",
    "etcd_request_errors_total list",
  ]);
});

test("numbers make no kind of their own, and what the apiserver canceled is none", () => {
  const log = [
    "kmmr: master 3 is behind",
    "kmmr: master 14 is behind",
    "rpc error: code = Canceled desc = gone",
  ];
  assert.deepEqual([...countErrors(log.join("\n"), "")], [["kmmr: master N is behind", 2]]);
});

test("a write that lost against another is no error of the store", () => {
  const updates = (reason: string, count: number) =>
    `etcd_request_errors_total{group="",operation="update",reason="${reason}",resource="pods"} ${count}\n`;
  const counts = countErrors("", updates("Conflict", 9) + updates("Unavailable", 2));
  assert.deepEqual([...counts], [["etcd_request_errors_total update", 2]]);
});

test("what an apiserver finds when it holds its cache against the store counts, too", () => {
  const reads = (fallback: boolean, count: number) =>
    `apiserver_watch_cache_consistent_read_total{fallback="${fallback}",group="",success="true"} ${count}\n`;
  const counts = countErrors(
    'E1230 "Cache consistency check failed" group=""\nI0105 err="Timeout: Too large resource version: 9, current: 1"',
    reads(false, 9) + reads(true, 2),
  );
  assert.deepEqual(Object.fromEntries(counts), {
    "Cache consistency check failed": 1,
    "a cache did not catch up in time": 3,
  });
});

test("a write that the apiserver canceled excuses one failed update, in its own round", () => {
  const log =
    '"method":"/etcdserverpb.KV/Txn","attempt":0,"error":"rpc error: code = Canceled desc = gone"\n';
  const [one, two] = [1, 2].map((count) => countErrors(log, failures("update", count)));
  assert.deepEqual(kindsBetween(new Map(), one!), []);
  assert.deepEqual(kindsBetween(new Map(), two!), ["etcd_request_errors_total update"]);
  assert.deepEqual(kindsBetween(countErrors(log, ""), one!), ["etcd_request_errors_total update"]);
});

test("a kind is shown by the newest line that has it", () => {
  const log = `kmmr: master 3 is behind\nW1 kmmr: master 4 is behind\n${TIMED_OUT}`;
  assert.equal(lastLineOf("kmmr: master N is behind", log), "W1 kmmr: master 4 is behind");
  assert.equal(lastLineOf("etcd_request_errors_total get", log), undefined);
});
