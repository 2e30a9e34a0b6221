import assert from "node:assert/strict";
import { test } from "node:test";
import type { LiveView, MasterView } from "./contract.ts";
import { doubtsAbout, rolesOf, standingOf, summaryOf } from "./page/standing.js";

function master(name: string, of: Partial<MasterView> = {}): MasterView {
  return {
    name,
    isSelf: name === "m1",
    isLinked: true,
    silentMs: 40,
    behindMs: 0,
    agrees: true,
    isSuspect: false,
    refusedWork: 0,
    faults: [],
    isBarred: false,
    isSlow: false,
    dissents: [],
    ...of,
  };
}

function view(masters: readonly MasterView[], of: Partial<LiveView> = {}): LiveView {
  return {
    atMs: 0,
    master: "m1",
    serving: true,
    isShutOut: false,
    problems: [],
    leader: "m2",
    regency: 2,
    electedBy: [],
    quorum: 3,
    revision: 1,
    keyCount: 0,
    dataSizeBytes: 0,
    quotaBytes: 1,
    checkedAtMs: 0,
    masters,
    caught: [],
    isFirst: true,
    samples: [],
    happenings: [],
    ...of,
  };
}

const AWAY = { isLinked: false, silentMs: 12_000 };
const caught = (...names: string[]) =>
  names.map((name) => ({ master: name, what: "lied", by: "m1", atMs: 0, isMember: true }));
const [m1, m2, m3, m4] = [master("m1"), master("m2"), master("m3"), master("m4")];

test("the first sentence says how the cluster is, the next what that means", () => {
  const said = (masters: readonly MasterView[], of: Partial<LiveView> = {}) => {
    const { kind, headline, consequence } = summaryOf(view(masters, of));
    return `${kind}: ${headline}. ${consequence}`;
  };
  assert.equal(
    said([m1, m2, m3, m4]),
    "well: All four masters agree. m2 leads. One of them may fail or lie, and nothing stops.",
  );
  assert.equal(
    said([m1, m2, m3, master("m4", AWAY)]),
    "late: Three of four masters agree. m4 is silent. m2 leads. One more failure would stop all writes.",
  );
  assert.equal(
    said([m1, m2, master("m3", AWAY), master("m4", AWAY)], { leader: null, serving: false }),
    "wrong: Writes stand still. m1 does not serve yet. m3 and m4 are silent. Three of four masters are needed.",
  );
  assert.equal(
    said([m1, m2, m3, m4], { leader: null }),
    "late: The masters choose a leader. Writes wait for it.",
  );
  const stalled = [{ atMs: 0, writes: 0, waitMs: 4000, failed: 0, lastDecided: 9 }];
  assert.equal(
    said([m1, m2, m3, m4], { samples: stalled }),
    "wrong: Writes stand still. Requests wait for an answer.",
  );
  assert.equal(
    said([m1, m2, m3, m4], { caught: caught("m4", "m4") }),
    "late: m4 was caught lying. m2 leads, and the others go on without it. One more failure would stop all writes.",
  );
  assert.equal(
    said([m1, m2, master("m3", AWAY), m4], { caught: caught("m4") }),
    "late: m4 was caught lying. m2 leads, and the others go on without it. m3 is silent. " +
      "Only two are left to rely on, and three are needed.",
  );
  assert.equal(
    said([m1, m2, m3, m4], { isShutOut: true, serving: false, leader: null }),
    "wrong: m1 is shut out. The others have a proof that it lied, and go on without it. It comes back with a new key.",
  );
  assert.equal(
    said([m1, m2, m3, m4], { caught: caught("m3", "m4") }),
    "wrong: Nothing is certain any more. m3 and m4 were caught lying, and four masters bear one.",
  );
  assert.equal(
    said([m1, m2, m3, m4], { serving: false }),
    "late: Three of four masters agree. m1 does not serve yet. m2 leads. One of them may fail or lie, and nothing stops.",
  );
});

test("liars that were replaced count no more, also where the new master has the same name", () => {
  const replaced = caught("m3", "m4").map((one) => ({ ...one, isMember: false }));
  for (const masters of [
    [m1, m2, master("m5"), master("m6")],
    [m1, m2, m3, m4],
  ])
    assert.deepEqual(summaryOf(view(masters, { caught: replaced })), summaryOf(view(masters)));
  const again = view([m1, m2, m3, m4], { caught: [...replaced, ...caught("m4")] });
  assert.equal(summaryOf(again).headline, "m4 was caught lying");
});

test("six masters go on without two of them, and bear one liar", () => {
  const six = ["m1", "m2", "m3", "m4", "m5", "m6"].map((name) => master(name));
  const next = (masters: readonly MasterView[]) =>
    summaryOf(view(masters, { quorum: 4 })).consequence.replace(/^.*leads\. /, "");
  assert.equal(next(six), "One of them may fail or lie, and nothing stops.");
  assert.equal(next([...six.slice(0, 5), master("m6", AWAY)]), "One more may stop, but none may lie.");
});

test("a master that answers may stand badly all the same", () => {
  const text = (of: Partial<MasterView>) => standingOf(master("m3", of), view([])).text;
  assert.equal(text({}), "has the same state");
  assert.equal(text({ agrees: null }), "answers");
  assert.equal(text({ agrees: false }), "has another state");
  assert.equal(text({ behindMs: 4000 }), "4.0 s behind");
  assert.equal(text({ silentMs: null }), "not heard of yet");
});

test("who is barred from leading, or on record for another result, is said to be", () => {
  const barred = master("m3", { isBarred: true, dissents: ["signed another state"] });
  const roles = [m1, m2, barred, m4].map((one) => rolesOf(one, { leader: "m2", electedBy: ["m1", "m2"] }));
  assert.deepEqual(roles, [["voted for m2"], ["leads"], ["barred from leading"], []]);
  assert.deepEqual(doubtsAbout(m3), []);
  assert.deepEqual(doubtsAbout(barred), [
    "on record: it once signed another state",
    "it failed as leader: its turn is passed over for a while",
  ]);
});

test("who is suspected is said to be, and why", () => {
  const fault = { fault: "falseSignature", what: "a WRITE with a bad signature", count: 1, atMs: 0 };
  const faults = [fault, { ...fault, fault: "malformed", what: "bytes that are no message", count: 3 }];
  assert.deepEqual(doubtsAbout(master("m3", { isSuspect: true, faults, refusedWork: 7 })), [
    "suspected: each of its signatures is checked before it counts",
    "a WRITE with a bad signature",
    "bytes that are no message (3 times the like)",
    "7 messages not looked at: it causes too much work",
  ]);
});
