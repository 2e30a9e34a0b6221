import assert from "node:assert/strict";
import { test } from "node:test";
import bcrypt from "bcrypt";
import { StatusError } from "../errors.ts";
import { type Asker, Passwords, SHARING_MAX } from "./passwords.ts";

const call = { client: { name: "a client" }, finished: false } as Asker;

test("a hash that would take hours to check keeps nobody else from giving a password", async () => {
  for (const cost of [16, 31]) {
    const hash = `$2b$${cost}$${"a".repeat(53)}`;
    await assert.rejects(new Passwords().matches(call, "alice", "secret", hash), StatusError);
  }
});

test("new hashes have etcd's cost, or the one that was asked for", async () => {
  assert.match(await new Passwords().hash(call, "secret"), /^\$2b\$10\$/);
  assert.match(await new Passwords(4).hash(call, "secret"), /^\$2b\$04\$/);
});

test("the thread of the votes goes on while a password is hashed, and while one is checked", async () => {
  const passwords = new Passwords();
  // Before the count: the event loop also turns while the library is loaded.
  const hash = await passwords.hash(call, "secret");
  const turnsDuring = async (work: () => Promise<unknown>): Promise<number> => {
    let turns = 0;
    const turn = (): void => {
      turns++;
      next = setImmediate(turn);
    };
    let next = setImmediate(turn);
    await work().finally(() => clearImmediate(next));
    return turns;
  };
  assert.ok((await turnsDuring(() => passwords.hash(call, "secret"))) > 0, "a hash");
  assert.ok((await turnsDuring(() => passwords.matches(call, "alice", "secret", hash))) > 0, "a check");
});

test("what only looks like a hash is not computed, and one of htpasswd is taken", async (context) => {
  const passwords = new Passwords(4);
  const hash = await passwords.hash(call, "secret");
  assert.equal(await passwords.matches(call, "alice", "secret", hash.replace("2b", "2y")), true);
  const compare = context.mock.method(bcrypt, "compare", async () => false);
  for (const start of ["$1a$30$", "$1$30$", "$0b$30$", "$2bX30$", "$2b$030$"])
    assert.equal(await passwords.matches(call, "alice", "secret", start + "a".repeat(53)), false);
  assert.equal(compare.mock.callCount(), 0);
});

test("guesses that come all at once are no more than those that come one by one", async () => {
  const passwords = new Passwords(4);
  const hash = await passwords.hash(call, "secret");
  const guesses = Array.from({ length: 60 }, (_, i) => passwords.matches(call, "alice", `${i}`, hash));
  const checked = (await Promise.allSettled(guesses)).filter(({ status }) => status === "fulfilled");
  assert.ok(checked.length >= 10 && checked.length <= 12, `${checked.length}`);
});

test("a program that goes on with the old password does not keep the new one out", async () => {
  const passwords = new Passwords(4);
  const hash = await passwords.hash(call, "new");
  for (let i = 0; i < 30; i++) assert.equal(await passwords.matches(call, "alice", "old", hash), false);
  assert.equal(await passwords.matches(call, "alice", "new", hash), true);
  assert.equal(await passwords.matches(call, "alice", "old", await passwords.hash(call, "old")), true);
});

test("checks that wait together are one only where user, password and hash are the same", async (context) => {
  const passwords = new Passwords(4);
  const start = "p".repeat(71);
  const [hash, other] = await Promise.all([passwords.hash(call, `${start}a`), passwords.hash(call, "other")]);
  const { mock } = context.mock.method(bcrypt, "compare");
  const asked = [
    [`${start}a`, hash],
    [`${start}b`, hash],
    [`${start}a`, other],
  ] as const;
  const checks = [...asked, ...asked].map(([password, of]) => passwords.matches(call, "alice", password, of));
  assert.deepEqual(await Promise.all(checks), [true, false, false, true, false, false]);
  assert.equal(mock.callCount(), 3);
});

test("nothing is computed for calls that are over, unless another one waits for the same", async (context) => {
  const passwords = new Passwords(4);
  const hash = await passwords.hash(call, "secret");
  const { mock } = context.mock.method(bcrypt, "compare");
  const gone = { ...call, finished: true };
  const checks = ["a", "b", "secret"].map((password) => passwords.matches(gone, "alice", password, hash));
  assert.equal(await passwords.matches(call, "alice", "secret", hash), true);
  await Promise.all(checks);
  assert.equal(mock.callCount(), 1);
});

test("only so many calls wait for the check of another one", async () => {
  const passwords = new Passwords(4);
  const hash = await passwords.hash(call, "secret");
  const gone = { ...call, finished: true };
  for (let round = 0; round < 2; round++) {
    const checks = Array.from({ length: SHARING_MAX + 100 }, () => passwords.matches(gone, "a", "b", hash));
    const taken = (await Promise.allSettled(checks)).filter(({ status }) => status === "fulfilled");
    assert.equal(taken.length, SHARING_MAX / 2 + 64);
  }
});

test("who may not try any more is not told which passwords were wrong", async () => {
  const passwords = new Passwords(4);
  const hash = await passwords.hash(call, "secret");
  let last = 0;
  await assert.rejects(async () => {
    for (; last < 20; last++) await passwords.matches(call, "alice", `${last}`, hash);
  });
  await assert.rejects(passwords.matches(call, "alice", `${last - 1}`, hash), StatusError);
});

test("who finds too many passwords waiting is told to try again", async () => {
  const passwords = new Passwords(4);
  const hash = await passwords.hash(call, "secret");
  const checks = Array.from({ length: 65 }, (_, i) => passwords.matches(call, `${i}`, "secret", hash));
  await assert.rejects(checks.pop()!, (error: StatusError) => error.status.code === 14);
  await Promise.all(checks);
});

test("twenty clients that keep all the passwords waiting that they may leave room for another one", async () => {
  const passwords = new Passwords(4);
  const hash = await passwords.hash(call, "secret");
  const askerOf = (name: string, finished: boolean) => ({ client: { name } as Asker["client"], finished });
  const guesses = Array.from({ length: 20 }, (_, i) => askerOf(`stranger ${i}`, true)).flatMap((asker) =>
    Array.from({ length: 64 }, (_, i) => passwords.matches(asker, "root", `${i}`, hash).catch(() => false)),
  );
  assert.ok(await passwords.matches(askerOf("honest", false), "root", "secret", hash));
  await Promise.all(guesses);
});
