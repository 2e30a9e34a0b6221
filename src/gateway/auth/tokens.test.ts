import assert from "node:assert/strict";
import { test } from "node:test";
import type { AuthBook } from "../../store/auth-book.ts";
import { op } from "../../store/test-kit.ts";
import { open } from "../../store/testing/four-parties.ts";
import type { Backend, Signatures } from "../backend.ts";
import { LocalBackend } from "../testing/local-backend.ts";
import { nameOf, SimpleTokens } from "./tokens.ts";

test("a token ends with the master that has signed it, however often it is used", () => {
  const { clusterId, memberId, signatures, store } = new LocalBackend();
  let isMaster = true;
  const watched: Signatures = { ...signatures, isTrusted: () => isMaster };
  const tokens = new SimpleTokens({
    clusterId,
    memberId,
    signatures: watched,
    store,
    nowMs: Date.now,
  } as Backend);
  const auth = { revision: 7, isCurrent: () => true } as unknown as AuthBook;
  const token = tokens.issue({ name: "root", authRevision: 7 });
  assert.equal(tokens.callerOf(token, auth)?.name, "root");
  isMaster = false;
  assert.equal(tokens.callerOf(token, auth), undefined);
});

test("a token has one spelling, so that it is remembered once", () => {
  const tokens = new SimpleTokens(new LocalBackend());
  const auth = { revision: 7, isCurrent: () => true } as unknown as AuthBook;
  const token = tokens.issue({ name: "root", authRevision: 7 });
  assert.equal(tokens.callerOf(token, auth)?.name, "root");
  assert.equal(tokens.callerOf(`${" ".repeat(1_000)}${token}`, auth), undefined);
});

test("under rules a token of another party's master is no good: its client would vote as this party", () => {
  const { store, run } = open();
  const { clusterId, signatures: own } = new LocalBackend();
  const signatures: Signatures = { ...own, isTrusted: () => true, isSigned: () => true };
  const doorOf = (memberId: bigint) =>
    new SimpleTokens({ clusterId, memberId, signatures, store, nowMs: Date.now } as Backend);
  const auth = { revision: 7, isCurrent: () => true } as unknown as AuthBook;
  const masters = new Map(store.permits.parties.masters).set(5n, { name: "m5", party: "m1" });
  store.permits.parties = { ...store.permits.parties, masters };
  const door = doorOf(1n);
  const tokens = [1n, 5n, 4n].map((id) => doorOf(id).issue({ name: "root", authRevision: 7 }));
  const taken = () => tokens.map((token) => door.callerOf(token, auth) !== undefined);
  assert.deepEqual(taken(), [true, true, true]);
  for (const party of [1, 2, 3]) run(party, op.put(`/kmmr/rules/m${party}`, "/ any"));
  assert.deepEqual(taken(), [true, true, false]);
});

test("a token ends after five minutes without use, and each use gives it five more", (context) => {
  context.mock.timers.enable({ apis: ["Date"], now: 1e12 });
  const tokens = new SimpleTokens(new LocalBackend());
  const auth = { revision: 7, isCurrent: () => true } as unknown as AuthBook;
  const [used, unused] = ["used", "unused"].map((name) => tokens.issue({ name, authRevision: 7 }));
  const nameAfter = (waitMs: number, token: string) => {
    context.mock.timers.tick(waitMs);
    return tokens.callerOf(token, auth)?.name;
  };
  assert.equal(nameAfter(299_999, used!), "used");
  assert.equal(nameAfter(1, unused!), undefined);
  assert.equal(nameAfter(299_998, used!), "used");
  assert.equal(nameAfter(300_000, used!), undefined);
  assert.equal(nameAfter(0, used!), undefined, "nor is it learned anew");
});

test("tokens go by the time of the masters, also on a machine whose clock is hours off", (context) => {
  context.mock.timers.enable({ apis: ["Date"], now: 1e12 });
  const backend = new LocalBackend();
  const auth = { revision: 7, isCurrent: () => true } as unknown as AuthBook;
  const doorWithClock = (aheadMs: number) => {
    context.mock.timers.setTime(1e12 + aheadMs);
    backend.clockAheadMs = -aheadMs;
    return new SimpleTokens(backend);
  };
  const token = doorWithClock(-3_600_000).issue({ name: "root", authRevision: 7 });
  assert.equal(doorWithClock(3_600_000).callerOf(token, auth)?.name, "root");
});

test("the master that checks a token says how long it lives, and not the one that made it", (context) => {
  context.mock.timers.enable({ apis: ["Date"], now: 1e12 });
  const doors = [10_000, 3_600_000].map((lifeMs) => new SimpleTokens(new LocalBackend(), lifeMs));
  const auth = { revision: 7, isCurrent: () => true } as unknown as AuthBook;
  for (const maker of doors) {
    const token = maker.issue({ name: "root", authRevision: 7 });
    const takenAfter = (waitMs: number) => {
      context.mock.timers.tick(waitMs);
      return doors.map((door) => door.callerOf(token, auth) !== undefined);
    };
    assert.deepEqual(takenAfter(9_999), [true, true]);
    assert.deepEqual(takenAfter(10_000), [false, true]);
    assert.deepEqual(takenAfter(3_599_999), [false, true]);
    assert.deepEqual(takenAfter(3_600_000), [false, false]);
  }
});

test("a long name, which any stranger can send, is not converted character by character", (context) => {
  const { mock } = context.mock.method(String, "fromCharCode");
  assert.equal(nameOf("ä".repeat(5_000)), "\xc3\xa4".repeat(5_000));
  assert.equal(mock.callCount(), 0);
});

/** For tens of thousands, which would take long to sign. */
function unsignedTokens(nowMs: () => number): SimpleTokens {
  const { clusterId, memberId, store } = new LocalBackend();
  const signatures: Signatures = {
    sign: () => new Uint8Array(64),
    isTrusted: () => true,
    isSigned: () => true,
  };
  return new SimpleTokens({ clusterId, memberId, signatures, store, nowMs } as Backend);
}

test("a user with very many tokens loses its own, and not those that others have had for long", () => {
  let nowMs = 1;
  const tokens = unsignedTokens(() => nowMs);
  const auth = { revision: 7, isCurrent: () => true } as unknown as AuthBook;
  const old = tokens.issue({ name: "alice", authRevision: 7 });
  for (; nowMs < 400_000; nowMs += 100_000) assert.ok(tokens.callerOf(old, auth));
  for (let i = 0; i < 70_000; i++, nowMs++)
    tokens.callerOf(tokens.issue({ name: "bob", authRevision: 7 }), auth);
  assert.equal(tokens.callerOf(old, auth)?.name, "alice");
});

test("nor do tokens that a liar signs for names that nobody has end those of others", () => {
  let nowMs = 1;
  const tokens = unsignedTokens(() => nowMs);
  const auth = { revision: 7, isCurrent: (name: string) => name === "alice" } as unknown as AuthBook;
  const old = [6, 7].map((authRevision) => tokens.issue({ name: "alice", authRevision }));
  for (; nowMs < 400_000; nowMs += 100_000) for (const token of old) assert.ok(tokens.callerOf(token, auth));
  for (let i = 0; i < 70_000; i++) tokens.callerOf(tokens.issue({ name: `${i}`, authRevision: 8 }), auth);
  for (const token of old) assert.ok(tokens.callerOf(token, auth));
});
