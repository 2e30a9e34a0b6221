import assert from "node:assert/strict";
import { test } from "node:test";
import type { Call } from "../../grpc/server/method.ts";
import { MemoryEngine } from "../../storage/memory-engine.ts";
import type { AuthChange } from "../../store/auth-change.ts";
import { Store } from "../../store/store.ts";
import { op, weakHasher } from "../../store/test-kit.ts";
import type { Backend } from "../backend.ts";
import { Access } from "./access.ts";
import type { TokenKind } from "./tokens.ts";

test("an operator's vote is taken, whatever is done to users while it is on its way", () => {
  const store = new Store({ engine: new MemoryEngine(), hasher: weakHasher });
  store.permits.parties = {
    masters: new Map([[1n, { name: "m1", party: "m1" }]]),
    voters: ["m1"],
    quorum: 1,
  };
  const access = new Access({ store } as Backend, {} as TokenKind);
  const call = { client: { commonName: "operator", isOperator: true } } as Call;
  const passwordHash = new Uint8Array(0);
  store.beginBatch(1_000);
  store.setAuthor(1n);
  for (const change of [
    { type: "addUser", name: "root", hasPassword: false, passwordHash },
    { type: "grantRole", name: "root", role: "root" },
    { type: "enable" },
    { type: "changePassword", name: "root", passwordHash },
  ] satisfies AuthChange[]) {
    const vote = access.asked(call, op.put("/kmmr/document/m1", ""));
    assert.equal(store.execute(access.asked(call, { type: "auth", change })).type, "auth");
    assert.equal(store.execute(vote).type, "put", change.type);
  }
});
