/** `kmmr status` of masters that have a signed false state on record. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { EtcdClient } from "../client/etcd-client.ts";
import { diagnose } from "./doctor.ts";
import { ExitCode } from "./exit-code.ts";
import { askStatus, type ClusterStatus, statusText } from "./status.ts";

const HOUR_MS = 60 * 60 * 1000;
const NUMBERS = [1, 2, 3, 4];

/** @param agesHours how old each master says that the record against m1 is; undefined where it has none */
function statusWith(
  context: TestContext,
  agesHours: readonly (number | undefined)[],
  urlOf = (number: number) => `http://127.0.0.1:${number}`,
  idOf = (number: number) => BigInt(number),
): Promise<ClusterStatus> {
  const numberOf = ({ endpoint }: EtcdClient) => Number(endpoint.at(-1));
  const members = NUMBERS.map((i) => ({
    id: BigInt(i),
    name: `m${i}`,
    clientUrls: [urlOf(i)],
    isLearner: false,
  }));
  const { prototype } = EtcdClient;
  context.mock.method(prototype, "healthy", async () => true);
  context.mock.method(prototype, "serves", async () => true);
  context.mock.method(prototype, "members", async () => members);
  context.mock.method(prototype, "status", async function (this: EtcdClient) {
    return {
      ...{ memberId: idOf(numberOf(this)), leaderId: 2n, version: "3.7.0", revision: 5, term: 1 },
      ...{ lastDecided: 9, lastExecuted: 9, dbSizeBytes: 1, isLearner: false, errors: [] },
    };
  });
  context.mock.method(prototype, "call", async function (this: EtcdClient) {
    const ageHours = agesHours[numberOf(this) - 1];
    if (ageHours === undefined) return {};
    const atMs = Date.now() - ageHours * HOUR_MS;
    return { dissents: [{ member: "m1", what: "signed another state", by: "m2", atMs }] };
  });
  return askStatus({ endpoints: [urlOf(2)], tls: {}, timeoutMs: 1_000 });
}

test("for a day its master is not healthy, whatever it says itself, and it is not shut out", async (context) => {
  const status = await statusWith(context, [undefined, 23, 23, 23]);
  assert.deepEqual([status.exitCode, status.healthyCount, status.tolerated], [ExitCode.failure, 3, 1]);
  assert.deepEqual([status.rows[0]!.healthy, status.rows[0]!.caught], [false, false]);
  const text = statusText(status);
  assert.match(text, /^m1 .* dissented in the last day$/m);
  assert.match(text, /\nm1 once signed another state; .*\n3 of 4 masters healthy, the quorum of 3 holds\n$/);
  assert.match(diagnose(status).complaints[0]!.action, /^kmmr evidence list says when/);
});

test("after a day it is only named, also where one master says that the record is new", async (context) => {
  const status = await statusWith(context, [25, 25, 25, 0]);
  assert.equal(status.exitCode, ExitCode.ok);
  assert.match(statusText(status), /\nm1 once signed another state; .*\n4 of 4 masters healthy\n$/);
});

test("one master alone puts nobody on record, be it the one that was named", async (context) => {
  const status = await statusWith(context, [undefined, 0]);
  assert.deepEqual([status.exitCode, status.rows[0]!.dissented], [ExitCode.ok, null]);
});

test("where masters answer on their own hosts only, that of this host tells of it", async (context) => {
  const status = await statusWith(context, [0, 0, 0, 0], () => "http://127.0.0.1:2");
  assert.equal(status.exitCode, ExitCode.failure);
  assert.match(statusText(status), /^m1 .* dissented in the last day$/m);
});

test("a master is asked also where the one that was named gives its id", async (context) => {
  const { rows } = await statusWith(context, [], undefined, (number) => BigInt(number === 2 ? 1 : number));
  assert.deepEqual(
    rows.map(({ name, healthy }) => healthy && name),
    ["m1", false, "m3", "m4"],
  );
});
