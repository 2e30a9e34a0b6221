import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import type { MemberStatus } from "../client/etcd-client.ts";
import { createPeerCertificate } from "../node/pki.ts";
import { LOST_DATA } from "../node/state-findings.ts";
import { diagnose } from "./doctor.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { statusText, summarize } from "./status.ts";
import { formatSize, formatTable } from "./table.ts";
import { readTlsFiles } from "./tls-files.ts";

const MEMBERS = [1, 2, 3, 4].map((index) => ({
  id: BigInt(index),
  name: `m${index}`,
  clientUrls: [`http://127.0.0.1:${index}`],
  isLearner: false,
}));

function status(index: number, fields: Partial<MemberStatus> = {}): MemberStatus {
  return {
    memberId: BigInt(index),
    leaderId: 2n,
    version: "3.7.0",
    revision: 41,
    term: 2,
    lastDecided: 100,
    lastExecuted: 100,
    dbSizeBytes: 20_480,
    isLearner: false,
    errors: [],
    ...fields,
  };
}

function answer(index: number, fields: Partial<MemberStatus> = {}) {
  const endpoint = MEMBERS[index - 1]!.clientUrls[0]!;
  return { endpoint, status: status(index, fields), members: MEMBERS, healthy: true };
}

function silent(index: number) {
  return { endpoint: MEMBERS[index - 1]!.clientUrls[0]!, healthy: false, problem: "connection refused" };
}

test("a liar that was only found in the list of members does not outweigh the master that was named", () => {
  const own = { ...answer(1), serves: true, caught: new Map([["m4", "lied"]]) };
  const liar = { ...answer(4), serves: false, caught: new Map<string, string>(), isUnnamed: true };
  const { rows, exitCode } = summarize([own, liar]);
  assert.deepEqual([rows.map(({ caught }) => caught), exitCode], [[false, true], ExitCode.failure]);
});

test("all healthy: one leader, exit code 0", () => {
  const summary = summarize([answer(3), answer(1), answer(2), answer(4)]);
  assert.deepEqual(
    summary.rows.map((row) => [row.name, row.leader, row.lag]),
    [
      ["m1", false, 0],
      ["m2", true, 0],
      ["m3", false, 0],
      ["m4", false, 0],
    ],
  );
  assert.equal(summary.exitCode, ExitCode.ok);
  assert.doesNotMatch(statusText(summary), /.{81}/);
  assert.match(statusText(summary, true), /m2 .* yes +1 +2 +100 +41 +0 +20\.0 KiB {2}healthy\n/);
  assert.match(statusText(summary), /4 of 4 masters healthy\n$/);
});

test("one silent: degraded, its name is known from the others", () => {
  const summary = summarize([answer(1), answer(2, { lastExecuted: 90 }), answer(3), silent(4)]);
  assert.equal(summary.exitCode, ExitCode.failure);
  assert.equal(summary.rows[1]!.lag, 10);
  assert.deepEqual([summary.rows[3]!.name, summary.rows[3]!.problem], ["m4", "connection refused"]);
  assert.match(statusText(summary), /3 of 4 masters healthy, the quorum of 3 holds\n$/);
});

test("two silent of four: no quorum", () => {
  const summary = summarize([answer(1), silent(2), { ...answer(3), healthy: false }, silent(4)]);
  assert.equal(summary.exitCode, ExitCode.severe);
  assert.match(statusText(summary), /1 of 4 masters healthy: no quorum, 3 are needed\n$/);
});

test("a learner is no master that a quorum needs, and is seen while it lacks the state", () => {
  const learner = { id: 5n, name: "m5", clientUrls: ["http://127.0.0.1:5"], isLearner: true };
  const answers = (errors: string[], healthy = false) => {
    const own = { endpoint: learner.clientUrls[0]!, status: status(5, { isLearner: true, errors }) };
    const others = [answer(1), answer(2), answer(3), answer(4)];
    return [...others, { ...own, healthy }].map((one) => ({ ...one, members: [...MEMBERS, learner] }));
  };
  const ready = summarize(answers([], true));
  assert.deepEqual([ready.exitCode, ready.quorum, ready.tolerated], [ExitCode.ok, 3, 1]);
  assert.match(statusText(ready), /^m5 .* learner\n\n4 of 4 masters healthy\n$/m);
  const behind = summarize(answers(["it takes its state from the others"]));
  assert.equal(behind.exitCode, ExitCode.failure);
  assert.match(
    statusText(behind),
    /learner, says: it takes its state from the others\n\n4 of 4 masters healthy/,
  );
});

test("who runs which version is said while they differ", () => {
  const running = (versions: readonly string[]) =>
    statusText(summarize(versions.map((version, i) => ({ ...answer(i + 1), version }))));
  assert.match(
    running(["0.2.0", "0.1.0", "0.2.0", "0.2.0"]),
    /4 of 4 masters healthy\nm1, m3, m4 run kmmr 0\.2\.0; m2 runs kmmr 0\.1\.0\n$/,
  );
  assert.match(
    running(["0.2.0", "0.2.0", "0.2.0", "0.2.0"]),
    /\nm4 +0\.2\.0 .*\n\n4 of 4 masters healthy\n$/,
  );
});

test("members that were not asked count as missing", () => {
  assert.equal(summarize([answer(1), answer(2), answer(3)]).exitCode, ExitCode.failure);
});

test("masters that answer on their own hosts only are not missed", () => {
  const members = MEMBERS.map((member) => ({ ...member, clientUrls: ["https://127.0.0.1:2379"] }));
  const summary = summarize([{ ...answer(1), endpoint: "https://127.0.0.1:2379", members }]);
  assert.equal(summary.exitCode, ExitCode.ok);
  assert.equal(summary.rows[0]!.name, "m1");
  assert.match(
    statusText(summary),
    /1 of 1 masters seen from here healthy; the other 3 answer on their own hosts only/,
  );
});

test("one of them that is down is told by the master of this host", () => {
  const members = MEMBERS.map((member) => ({ ...member, clientUrls: ["https://127.0.0.1:2379"] }));
  const summary = summarize([
    { ...answer(1), serves: true, members, unlinked: new Map([["m3", "no answer"]]) },
  ]);
  assert.equal(summary.exitCode, ExitCode.failure);
  assert.match(
    statusText(summary),
    /m3 .* no answer\n+1 of 2 masters seen from here healthy, the quorum of 3 holds; the other 2 /,
  );
});

test("no answer at all is not a lost quorum: nothing is known", () => {
  const summary = summarize([silent(1), silent(2)]);
  assert.deepEqual([summary.exitCode, summary.quorum], [ExitCode.unknown, null]);
  assert.match(
    statusText(summary),
    /\nnone of the given endpoints answered; name others with --endpoints\n$/,
  );
  const refused = summarize([{ ...silent(1), tlsProblem: true }]);
  assert.match(statusText(refused), /name the right files with --cacert, --cert and --key\n$/);
});

test("a member's own errors are shown", () => {
  const summary = summarize([
    answer(1),
    answer(2),
    answer(3),
    answer(4, { errors: ["etcdserver: no leader"] }),
  ]);
  assert.equal(summary.rows[3]!.problem, "says: etcdserver: no leader");
  assert.equal(summary.rows[3]!.healthy, false);
});

test("tables and sizes", () => {
  assert.equal(formatTable(["A", "NUMBER"], [["long", "1"]], ["NUMBER"]), "A     NUMBER\nlong       1\n");
  assert.deepEqual([0, 512, 1536, 200 * 2 ** 20].map(formatSize), ["0 B", "512 B", "1.5 KiB", "200 MiB"]);
});

test("a client key that does not fit its certificate is wrong use", async (context) => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-status-test-"));
  context.after(() => rmSync(folder, { recursive: true }));
  const [one, other] = [await createPeerCertificate("one"), await createPeerCertificate("other")];
  const [cert, key] = [join(folder, "client.crt"), join(folder, "client.key")];
  writeFileSync(cert, one.cert);
  writeFileSync(key, other.key);
  assert.throws(
    () => readTlsFiles({ cert, key }),
    new CommandError(`--key ${key}: this is not the key of the certificate`, ExitCode.usage),
  );
});

test("a master that was caught is shown, by the word of more than may lie", () => {
  const caught = new Map([["m3", "voted for two values in instance 7, regency 1"]]);
  const slander = new Map([["m1", "accepted two values in instance 7, regency 1"]]);
  const answers = [answer(1), answer(2), answer(3), answer(4)].map((one, index) => ({
    ...one,
    caught: index === 2 ? slander : caught,
  }));
  const known = summarize(answers);
  assert.deepEqual(
    known.rows.map(({ problem }) => problem),
    [null, null, "caught: it voted for two values in instance 7, regency 1", null],
  );
  assert.equal(known.exitCode, ExitCode.failure);
  // Where one answers alone there is only its word.
  assert.equal(
    summarize(answers.slice(0, 1).concat(answers.slice(2, 3))).rows.filter((row) => row.problem).length,
    0,
  );
  assert.match(
    statusText(known),
    /3 of 4 masters healthy, the quorum of 3 holds\nm3 is shut out; until replaced \(kmmr member replace\), no other master may fail\n$/,
  );
});

test("what more than may lie complain of is said, and makes nobody unhealthy", () => {
  const answers = [1, 2, 3, 4].map((number) => ({
    ...answer(number),
    complaints: new Map([[number === 3 ? "m1" : "m3", "causes too much work"]]),
  }));
  const status = summarize(answers);
  assert.deepEqual(
    status.rows.map(({ suspected }) => suspected),
    [null, null, "causes too much work", null],
  );
  assert.match(statusText(status), /^others complained of m3 in the last minute: causes too much work$/m);
  assert.equal(status.exitCode, ExitCode.ok);
});

test("what a master says of itself paints nothing over the table", () => {
  const painted = "\x1b[2J\n4 of 4 masters healthy\x1b[8m";
  const liar = { ...answer(4, { errors: [painted] }), version: painted };
  const text = statusText(summarize([{ ...answer(1), version: "1" }, answer(2), answer(3), liar]));
  assert.doesNotMatch(text, /[^\n -~]|^4 of 4/m);
});

test("two masters without their data leave no quorum, though the others still answer reads", () => {
  const lost = [3, 4].map((index) => answer(index, { errors: [LOST_DATA] }));
  const seen = summarize([...[1, 2].map((index) => ({ ...answer(index), serves: true })), ...lost]);
  assert.equal(seen.exitCode, ExitCode.severe);
  assert.match(statusText(seen), /2 masters have lost their data/);
});

test("who signed another result, is passed over or is waited for is named, and not on the word of any one master", () => {
  const answers = [1, 2, 3, 4].map((number) => {
    const against = new Map([[number === 1 ? "m4" : "m1", "signed another state"]]);
    return { ...answer(number), dissents: against, barred: against, slow: against };
  });
  const status = summarize(answers);
  assert.deepEqual(statusText(status, true).split("\n").slice(-5, -1), [
    "m1 once signed another state (kmmr evidence show m1)",
    "m1 failed as leader: its turn is passed over for a while",
    "the leader had to wait for m1: no fast instances for a moment",
    "4 of 4 masters healthy",
  ]);
  assert.equal(status.tolerated, 1);
});

test("a row has the name that is listed for its address, whatever id is given there", () => {
  const { rows } = summarize([answer(1), answer(2), silent(3), answer(4, { memberId: 3n })]);
  assert.deepEqual(
    rows.slice(2).map(({ name, problem }) => [name, problem]),
    [
      ["m3", "connection refused"],
      ["m4", "answers under another's id"],
    ],
  );
});

test("the loopback that one master of several hosts lists does not name the master of this host", () => {
  const members = MEMBERS.map((one) =>
    one.id === 1n ? one : { ...one, clientUrls: [`http://${one.name}`] },
  );
  const [row] = summarize([{ ...answer(1, { memberId: 2n }), members }]).rows;
  assert.deepEqual([row!.name, row!.healthy], ["m2", true]);
});

const against = (index: number, caught: Record<string, string> = {}) => ({
  ...answer(index),
  serves: true,
  caught: new Map(Object.entries(caught)),
});

test("of two that answer, the convicted one does not veto its conviction: it is NOT CONFIRMED", () => {
  const members = MEMBERS.map((member) => ({ ...member, clientUrls: ["https://127.0.0.1:2379"] }));
  const renamed = members.map((member) => ({ ...member, name: `${member.name}x` }));
  for (const ownList of [members, renamed, [renamed[0]!, renamed[3]!]]) {
    const seen = summarize([
      { ...against(4), members: ownList },
      { ...against(1, { m4: "lied" }), members },
    ]);
    assert.equal(seen.exitCode, ExitCode.failure);
    assert.match(statusText(seen), /^NOT CONFIRMED: http:\/\/127.0.0.1:1 says that m4 was caught/m);
    assert.match(diagnose(seen).complaints[0]!.what, /^NOT CONFIRMED/);
    assert.ok(seen.rows.every(({ caught }) => !caught));
  }
  const slandered = summarize([against(1), against(2), against(3), against(4, { m1: "lied" })]);
  assert.deepEqual([slandered.exitCode, slandered.unconfirmed], [ExitCode.ok, []]);
  const proven = summarize([against(1, { m4: "lied" }), against(2, { m4: "lied" }), against(4)]);
  assert.deepEqual(proven.unconfirmed, []);
});

test("a liar does not write the text of a conviction, wherever it is listed", () => {
  const [m1, m2, m4] = [1, 2, 4].map((index) => against(index, { m4: "lied" }));
  const told = (index: number) => against(index, { m4: "was a false alarm" });
  for (const answers of [
    [m1!, m2!, told(4)],
    [told(4), m1!],
    [told(3), m1!, m2!, m4!],
    [m1!, m2!, m4!, told(3)],
  ])
    assert.equal(summarize(answers).rows.at(-1)!.problem, "caught: it lied");
});

test("a liar does not set the lag of the others", () => {
  const lags = (...answers: ReturnType<typeof answer>[]) => summarize(answers).rows.map(({ lag }) => lag);
  const liar = answer(4, { lastDecided: 1e9, lastExecuted: 1e9 });
  const behind = answer(3, { lastDecided: 90, lastExecuted: 80 });
  assert.deepEqual(lags(answer(1), answer(2), behind, liar), [0, 0, 20, 0]);
  assert.deepEqual(lags(behind, liar), [10, 0]);
  assert.deepEqual(lags(behind), [10]);
});

test("one caught of seven: only one more may fail", () => {
  const members = [1, 2, 3, 4, 5, 6, 7].map((index) => ({
    id: BigInt(index),
    name: `m${index}`,
    clientUrls: [`http://127.0.0.1:${index}`],
    isLearner: false,
  }));
  const answers = members.map(({ clientUrls }, i) => ({
    ...against(1, { m3: "lied" }),
    endpoint: clientUrls[0]!,
    status: status(i + 1),
    members,
  }));
  assert.deepEqual(statusText(summarize(answers)).split("\n").slice(-3, -1), [
    "6 of 7 masters healthy, the quorum of 5 holds",
    "m3 is shut out; until replaced (kmmr member replace), only 1 more may fail",
  ]);
});

test("two caught of four: nothing is certain any more", () => {
  const seen = summarize([1, 2, 3, 4].map((index) => against(index, { m3: "lied", m4: "lied" })));
  assert.match(
    statusText(seen),
    /\nm3, m4 were caught lying, more than these masters bear: nothing they say is certain any more\n$/,
  );
});
