import assert from "node:assert/strict";
import { test } from "node:test";
import { LOST_DATA } from "../node/state-findings.ts";
import { diagnose, troublesAhead } from "./doctor.ts";
import { wrapped } from "./screen.ts";
import { statusText, summarize } from "./status.ts";

const members = [1, 2, 3, 4].map((i) => ({
  ...{ id: BigInt(i), name: `m${i}`, clientUrls: [`http://10.0.0.${i}:2379`], isLearner: false },
}));
const answerOf = (i: number, errors: readonly string[] = [], serves = true) => ({
  endpoint: `http://10.0.0.${i}:2379`,
  members,
  healthy: serves && errors.length === 0,
  serves,
  status: {
    ...{ memberId: BigInt(i), leaderId: serves ? 1n : 0n, version: "3.7.4", revision: 5, term: 1 },
    ...{ lastDecided: 9, lastExecuted: 9, dbSizeBytes: 1, isLearner: false, errors },
  },
});
const down = (i: number) => ({
  endpoint: `http://10.0.0.${i}:2379`,
  healthy: false,
  problem: "connection refused",
});

test("no quorum is said where there is none, and only there", () => {
  const full = [1, 2, 3, 4].map((i) => answerOf(i, ["memberID:1 alarm:NOSPACE "]));
  assert.equal(summarize(full).exitCode, 1);
  assert.match(diagnose(summarize(full)).verdict, /^The cluster works/);
  assert.match(diagnose(summarize(full)).complaints[0]!.what, /the quota is used up/);
  const away = [
    answerOf(1, ["etcdserver: no leader"], false),
    answerOf(2, ["etcdserver: no leader"], false),
    down(3),
    down(4),
  ];
  const { verdict, complaints } = diagnose(summarize(away));
  assert.match(verdict, /^NO QUORUM: 3 of 4/);
  assert.match(complaints[2]!.action, /^Start it.*kmmr recover/);
  assert.doesNotMatch(complaints[2]!.action, /member replace/, "that takes a quorum");
  const oneAway = summarize([answerOf(1), answerOf(2), answerOf(3), down(4)]);
  assert.match(diagnose(oneAway).complaints[0]!.action, /^Start it.*kmmr member replace/);
  // One of two that answer says that it serves, and may lie.
  assert.equal(
    summarize([answerOf(1), answerOf(2, ["etcdserver: no leader"], false), down(3), down(4)]).exitCode,
    3,
  );
});

test("what cannot come back by itself is said", () => {
  const lost = [3, 4].map((i) => answerOf(i, [LOST_DATA, "etcdserver: no leader"], false));
  const left = [1, 2].map((i) => answerOf(i, ["etcdserver: no leader"], false));
  assert.match(
    diagnose(summarize([...left, ...lost])).verdict,
    /2 masters have lost their data, and 1 of 4 may.*kmmr recover/,
  );
  assert.match(diagnose(summarize([...left, lost[0]!, down(4)])).verdict, /^NO QUORUM/);
});

test("who has a certificate that ended, or that the master does not take, is not just told to start that", () => {
  const actionFor = (problem: string) => diagnose(summarize([{ ...down(1), problem }])).complaints[0]!.action;
  assert.match(actionFor("certificate has expired"), /kmmr certificates renew/);
  assert.match(actionFor("connection broken"), /does not take your --cert/);
  assert.match(actionFor("connection broken"), /clientAuth.*a client was refused for its certificate/);
});

test("lines have eighty columns at most", () => {
  const text = wrapped("word ".repeat(100).trim(), 3);
  const lines = text.trimEnd().split("\n");
  assert.ok(lines.every((line) => line.length <= 80));
  assert.equal(text.split(/\s+/).filter((word) => word === "word").length, 100);
});

const caught = new Map([["m3", "voted twice"]]);

test("on one host alone nothing is promised of the others, and one of them that was caught is named", () => {
  const local = members.map((member) => ({ ...member, clientUrls: ["https://127.0.0.1:2379"] }));
  const own = { ...answerOf(1), members: local };
  assert.doesNotMatch(diagnose(summarize([own])).verdict, /All is well|may fail/);
  const status = summarize([{ ...own, caught }]);
  assert.deepEqual([status.exitCode, status.localOnly], [1, 2]);
  assert.equal(diagnose(status).complaints[0]?.master, "m3");
});

test("a master that does not serve says nothing of a quorum of those that were not asked", () => {
  const local = members.map((member) => ({ ...member, clientUrls: ["https://127.0.0.1:2379"] }));
  const idle = (i: number, error: string) => ({ ...answerOf(i, [error], false), members: local });
  const corrupt = idle(1, "memberID:1 alarm:CORRUPT ");
  const unlinked = new Map(["m2", "m3", "m4"].map((name) => [name, "no answer"]));
  const { members: _, ...withoutList } = idle(1, LOST_DATA);
  for (const answers of [
    [corrupt],
    [{ ...idle(1, "etcdserver: no leader"), unlinked }],
    [withoutList],
    [corrupt, { ...answerOf(2), members: local }],
  ]) {
    const status = summarize(answers);
    assert.equal(status.exitCode, 4);
    for (const text of [statusText(status), diagnose(status).verdict]) {
      assert.match(text, /^\S+ does not serve; .* cannot be seen from here: ask on another host/m);
      assert.doesNotMatch(text, /no quorum/i);
    }
  }
  // The two that are left are too few, whatever they do.
  assert.equal(summarize([corrupt, idle(2, "etcdserver: no leader")]).exitCode, 3);
  const allNamed = [withoutList, down(2), down(3), down(4)];
  assert.match(diagnose(summarize(allNamed)).verdict, /^NO QUORUM: 3 of 4/);
});

test("a master that was caught hides neither behind another's id, nor behind its own list of members", () => {
  const honest = [1, 2, 4].map((i) => ({ ...answerOf(i), caught }));
  const renamed = members.map((member) => ({ ...member, name: `${member.name} ` }));
  for (const lie of [{ status: answerOf(2).status }, { members: renamed }]) {
    const status = summarize([{ ...answerOf(3), ...lie }, ...honest]);
    assert.deepEqual([status.exitCode, status.quorum], [1, 3]);
    assert.equal(diagnose(status).complaints[0]?.master, "m3");
  }
});

test("nothing is well where the quota is nearly used, or a certificate ends soon", () => {
  const nowMs = Date.UTC(2030, 0, 1);
  const ahead = (usedBytes: number, end: number | string) =>
    troublesAhead(
      "m1",
      `# HELP etcd_mvcc_db_total_size_in_use_in_bytes What counts.
etcd_mvcc_db_total_size_in_use_in_bytes ${usedBytes}
etcd_server_quota_backend_bytes 1000
kmmr_certificate_end_timestamp_seconds ${end}
`,
      nowMs,
    );
  const inDays = (days: number) => nowMs / 1000 + days * 86_400;
  assert.deepEqual([ahead(790, inDays(31)), ahead(0, "+Inf"), troublesAhead("m1", "", nowMs)], [[], [], []]);
  assert.match(ahead(0, inDays(-1))[0]!.what, /has ended/);
  const { verdict, complaints } = diagnose(
    summarize([1, 2, 3, 4].map((i) => answerOf(i))),
    ahead(810, inDays(29)),
  );
  assert.match(verdict, /somebody has to look after it/);
  assert.match(complaints.map(({ what }) => what).join("\n"), /^81 % of the quota.*\n.*ends in 29.0 days$/);
});

test("a party whose share is nearly used up is told, however empty the store is", () => {
  const ahead = (used: number) => troublesAhead("m1", `kmmr_party_share_used_ratio ${used}\n`, 0);
  assert.deepEqual(ahead(0.79), []);
  assert.match(ahead(1.02)[0]!.what, /used 102 % of its share/);
});

test("a liar that says under another's id that it was caught has nobody replaced", () => {
  const words = "caught: it signed two values; found by m1";
  const honest = [1, 2, 3].map((i) => answerOf(i));
  const liar = { ...answerOf(4), status: answerOf(2, [words]).status };
  for (const [last, master, what] of [
    [liar, "m4", `says: ${words}`],
    [{ ...liar, endpoint: "http://tunnel" }, "m2 at http://tunnel", `says: ${words}`],
    [{ ...down(4), problem: words }, "m4", words],
  ] as const) {
    const status = summarize([...honest, last]);
    const { complaints } = diagnose(status);
    assert.deepEqual(
      complaints.map((one) => [one.master, one.what]),
      [[master, what]],
    );
    assert.doesNotMatch(complaints[0]!.action, /replace/);
    assert.match(statusText(status), new RegExp(`^${master}  .*  ${what}$`, "m"));
  }
  const proven = summarize([1, 2, 3, 4].map((i) => ({ ...answerOf(i), caught })));
  assert.match(diagnose(proven).complaints[0]!.action, /intruder's.*kmmr member replace/);
});
