import assert from "node:assert/strict";
import { test } from "node:test";
import type { Message } from "../../src/consensus/messages.ts";
import { Favours, Hearsay } from "./hearsay.ts";

function write(cid: number, digest: string): Message {
  const bytes = new TextEncoder().encode(digest);
  return { type: "write", regency: 2, cid, digest: bytes, signature: bytes, logged: undefined };
}

test("a member is taken to have the value that it votes for, and the votes of its ballot", () => {
  const hearsay = new Hearsay();
  hearsay.hear(0, write(7, "a"));
  hearsay.hear(1, write(6, "b"));
  const { proposal, writes } = hearsay.viewOf(0, { cid: 7, regency: 2 });
  assert.deepEqual([proposal, writes], ["a", ["a", undefined]]);
  assert.equal(hearsay.viewOf(1, { cid: 7, regency: 2 }).proposal, undefined);
});

test("a vote that all get, however late, is no proof of an attack", () => {
  const favours = new Favours();
  for (const digest of ["a", "b"]) favours.note(0, write(7, digest), 0);
  assert.equal(favours.takeUneven(2, 100), 0);
  favours.note(1, write(7, "a"), 250);
  assert.equal(favours.takeUneven(2, 2_000), 1);
});
