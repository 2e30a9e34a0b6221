/** What `kmmr init` is told of parties and clocks arrives where it counts. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { fromByteString } from "../base/bytes.ts";
import { CallError, EtcdClient } from "../client/etcd-client.ts";
import { kmmrRpcs } from "../gateway/messages/kmmr-api.ts";
import { loadConfig } from "../node/config.ts";
import { createLogger } from "../node/logger.ts";
import { Member } from "../node/member.ts";
import { decodeViewChange } from "../replica/view-change.ts";
import { Store } from "../store/store.ts";
import { memberCommand } from "./member.ts";
import { kmmr } from "./testing/demo.ts";

const folder = mkdtempSync(join(tmpdir(), "kmmr-init-parties-"));
after(() => rmSync(folder, { recursive: true }));
const cluster = join(folder, "cluster");
const made = await kmmr(
  "init",
  "--masters=west/cp1=a,west/cp2=b,east/cp3=c,cp4=d",
  "--clock-bound-ms=6000",
  "--client-tls=off",
  `--out=${cluster}`,
  `--data-dir=${folder}/data`,
);
assert.equal(made.code, 0, made.stderr);

test("a master's replica has the parties and the clock bound of the genesis", async (context) => {
  const closed = context.mock.method(Store.prototype, "keepIndex");
  const file = join(cluster, "cp1", "kmmr.yaml");
  const member = await Member.open(loadConfig(file), file, createLogger("error"));
  await member.stop();
  const store = closed.mock.calls[0]!.this as Store;
  assert.equal(store.clockBoundMs, 6000);
  assert.deepEqual(store.permits.parties.voters, ["west", "west", "east", "cp4"]);
});

test("a master that takes another's place is of its party", async (context) => {
  let party: string | undefined;
  context.mock.method(EtcdClient.prototype, "connect", async () => {});
  context.mock.method(EtcdClient.prototype, "serves", async () => true);
  context.mock.method(EtcdClient.prototype, "call", async (rpc: unknown, { change }: { change: string }) => {
    if (rpc !== kmmrRpcs.changeMembers) return {};
    party = decodeViewChange(fromByteString(change)).members.at(-1)!.party;
    throw new CallError("seen");
  });
  for (const [gone, expected] of [
    ["cp2", "west"],
    ["cp4", "cp4"],
  ] as const) {
    const words = ["replace", gone, `new-${gone}=e`, "--cluster", cluster, "-e", "http://127.0.0.1:1"];
    await assert.rejects(memberCommand().parseAsync(words, { from: "user" }), /seen/);
    assert.equal(party, expected);
  }
});
