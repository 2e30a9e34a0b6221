import assert from "node:assert/strict";
import { test } from "node:test";
import type { AuthBook } from "../../store/auth-book.ts";
import type { Backend, Signatures } from "../backend.ts";
import { LocalBackend } from "../testing/local-backend.ts";
import { SimpleTokens } from "./tokens.ts";

test("a token ends with the master that has signed it, however often it is used", () => {
  const { clusterId, memberId, signatures, store } = new LocalBackend();
  let isMaster = true;
  const watched: Signatures = { ...signatures, isTrusted: () => isMaster };
  const tokens = new SimpleTokens({ clusterId, memberId, signatures: watched, store } as Backend);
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
