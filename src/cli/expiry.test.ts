import assert from "node:assert/strict";
import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { fromByteString } from "../base/bytes.ts";
import { startGateway } from "../gateway/testing/fixture.ts";
import { formatChange, parseView } from "../node/change-file.ts";
import { followViews } from "../node/view-chain.ts";
import { decodeViewChange } from "../replica/view-change.ts";
import { EXPIRY_RULES } from "../replica/view-rules.ts";
import { expiryOf } from "./expiry.ts";
import { memberCommand } from "./member.ts";
import { operatorCommand } from "./operator.ts";
import { partyCommand } from "./party.ts";
import { readChange } from "./read-change.ts";
import { genesisIn, operatorSigner, signMembers, writeChange } from "./signing.ts";
import { begin, cluster, folder, master, run } from "./testing/lying-masters.ts";

const DAY_MS = 86_400_000;
const genesis = genesisIn(cluster);

const expiring = (atMs: number | undefined) =>
  signMembers(operatorSigner({ cluster }), genesis, begin, begin.members.slice(1), atMs);

test("changes of members and of operators are good for two weeks, or for as long as is asked", async (context) => {
  for (const [command, args, days] of [
    [memberCommand(), ["remove", "m1"], 14],
    [memberCommand(), ["replace", "m2", "m6=10.0.0.6", "--valid-days", "1"], 1],
    [operatorCommand(), ["threshold", "1", "--valid-days", "60"], 60],
  ] as const) {
    const [beforeMs, times] = [Date.now(), [] as number[]];
    const changeMembers = ({ change }: Record<string, unknown>) => {
      times.push(decodeViewChange(fromByteString(change as string)).expiresAtMs!);
      return "no";
    };
    await assert.rejects(run(context, command, [...args], { changeMembers }), /: no/);
    assert.ok(times[0]! >= beforeMs + days * DAY_MS && times[0]! <= Date.now() + (days + 1) * DAY_MS);
  }
});

async function expiryWhere(context: TestContext, rules: number | undefined, said: readonly number[]) {
  const all = await Promise.all(said.map((one) => master(context, { views: () => ({ rules: one }) })));
  return expiryOf({ endpoints: all.join(), timeout: 60_000, validDays: 1 }, { ...genesis, rules });
}

test("an upgraded cluster gets a time once it knows such changes, and no liar talks the operator out of it", async (context) => {
  const warned = context.mock.method(console, "error", () => {});
  const [old, known] = [EXPIRY_RULES - 1, EXPIRY_RULES];
  assert.equal(await expiryWhere(context, undefined, [old, old]), undefined);
  assert.equal(typeof (await expiryWhere(context, old, [known, known])), "number");
  assert.equal(typeof (await expiryWhere(context, known, [old])), "number");
  await assert.rejects(expiryWhere(context, old, [old, known]), /nothing is signed/);
  assert.equal(warned.mock.callCount(), 1);
});

test("it gets one where users are on and log in by passwords, which no command can", async (context) => {
  const { backend, client, port } = await startGateway(context);
  backend.cluster.rules = EXPIRY_RULES;
  await client.unary("/etcdserverpb.Auth/UserAdd", { name: "root", password: "root's" });
  await client.unary("/etcdserverpb.Auth/UserGrantRole", { user: "root", role: "root" });
  await client.unary("/etcdserverpb.Auth/AuthEnable");
  const options = { endpoints: `127.0.0.1:${port}`, timeout: 60_000, validDays: 1 };
  assert.equal(typeof (await expiryOf(options, { ...genesis, rules: EXPIRY_RULES - 1 })), "number");
});

test("a liar that says that the rules have come does not have the correct masters blamed", async (context) => {
  const said = [EXPIRY_RULES - 1, EXPIRY_RULES - 1, EXPIRY_RULES];
  await assert.rejects(
    expiryWhere(context, undefined, said),
    /in force at [^,]+, but not at .+, .+ the fewer/,
  );
});

test("who signs is told until when it can be done, whatever time it names", () => {
  const shown = (atMs: number | undefined) => readChange(expiring(atMs).change, begin).text;
  assert.match(shown(DAY_MS), /can be done until 1970-01-02T00:00/);
  assert.match(shown(Number.MAX_SAFE_INTEGER), /can be done until \+275760/);
  assert.match(shown(undefined), /^WARNING: it never expires/m);
});

test("one that has expired is signed no more, but a new master and a reader of the chain still follow it", async (context) => {
  const before = process.cwd();
  process.chdir(mkdtempSync(join(folder, "expired")));
  context.after(() => process.chdir(before));
  const signed = expiring(Date.now() - 1);
  const file = writeChange(signed, begin);
  await assert.rejects(run(context, partyCommand(), ["sign", file], {}), /has expired.*--valid-days/);
  assert.equal(parseView(formatChange(signed, "", []), genesis).viewId, 2);
  assert.equal(followViews(genesis, [signed]).members.length, 4);
});
