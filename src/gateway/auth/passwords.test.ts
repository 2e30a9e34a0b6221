import assert from "node:assert/strict";
import { test } from "node:test";
import bcrypt from "bcrypt";
import { StatusError } from "../errors.ts";
import { Passwords } from "./passwords.ts";

test("a hash that would take hours to check keeps nobody else from giving a password", async () => {
  const client = { name: "a client" } as Parameters<Passwords["matches"]>[0];
  for (const cost of [16, 31]) {
    const hash = `$2b$${cost}$${"a".repeat(53)}`;
    await assert.rejects(new Passwords().matches(client, "alice", "secret", hash), StatusError);
  }
});

test("new hashes have etcd's cost, or the one that was asked for", async () => {
  const client = { name: "a client" } as Parameters<Passwords["hash"]>[0];
  assert.match(await new Passwords().hash(client, "secret"), /^\$2b\$10\$/);
  assert.match(await new Passwords(4).hash(client, "secret"), /^\$2b\$04\$/);
});

test("the thread of the votes goes on while a password is hashed, and while one is checked", async () => {
  const client = { name: "a client" } as Parameters<Passwords["hash"]>[0];
  const passwords = new Passwords();
  // Before the count: the event loop also turns while the library is loaded.
  const hash = await passwords.hash(client, "secret");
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
  assert.ok((await turnsDuring(() => passwords.hash(client, "secret"))) > 0, "a hash");
  assert.ok((await turnsDuring(() => passwords.matches(client, "alice", "secret", hash))) > 0, "a check");
});

test("what only looks like a hash is not computed, and one of htpasswd is taken", async (context) => {
  const client = { name: "a client" } as Parameters<Passwords["matches"]>[0];
  const passwords = new Passwords(4);
  const hash = await passwords.hash(client, "secret");
  assert.equal(await passwords.matches(client, "alice", "secret", hash.replace("2b", "2y")), true);
  const compare = context.mock.method(bcrypt, "compare", async () => false);
  for (const start of ["$1a$30$", "$1$30$", "$0b$30$", "$2bX30$", "$2b$030$"])
    assert.equal(await passwords.matches(client, "alice", "secret", start + "a".repeat(53)), false);
  assert.equal(compare.mock.callCount(), 0);
});

test("guesses that come all at once are no more than those that come one by one", async () => {
  const client = { name: "a client" } as Parameters<Passwords["matches"]>[0];
  const passwords = new Passwords(4);
  const hash = await passwords.hash(client, "secret");
  const guesses = Array.from({ length: 60 }, (_, i) => passwords.matches(client, "alice", `${i}`, hash));
  const checked = (await Promise.allSettled(guesses)).filter(({ status }) => status === "fulfilled");
  assert.ok(checked.length >= 10 && checked.length <= 12, `${checked.length}`);
});
