/** What a learner's clients ask for is ordered a few times at most, and none of them takes all of its room. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { HANDED_IN_SIZE_BYTES_MAX } from "../base/limits.ts";
import type { Core } from "../consensus/core.ts";
import { REQUEST_TIME_MS } from "./done-requests.ts";
import { HandedIn, HEAVY_SIZE_BYTES_MAX } from "./handed-in.ts";

const NOW_MS = 1_700_000_000_000;

/** A learner of four masters that do nothing. `run` gives when each copy was sent, and to whom. */
function learner(givenUp = new Set<string>()): { handedIn: HandedIn; run(forMs: number): string[] } {
  const sent: string[] = [];
  const core = {
    membership: { n: 4, f: 1 },
    peers: Array.from({ length: 4 }, () => ({ linked: true, isShutOut: false })),
    monotonicMs: 0,
    timeMs: NOW_MS,
    sendBytes: (to: number) => sent.push(`${to} at ${core.monotonicMs}`),
  };
  const handedIn = new HandedIn(core as unknown as Core, (identity) => !givenUp.has(identity));
  const run = (forMs: number): string[] => {
    while (core.monotonicMs < forMs) {
      core.monotonicMs += 100;
      handedIn.tick();
    }
    return sent;
  };
  return { handedIn, run };
}

test("a request that does not come is handed in five times at most, and a long one later", () => {
  const copiesOf = (sizeBytes: number, ageMs = 0): string[] => {
    const { handedIn, run } = learner();
    assert.equal(handedIn.add("a", new Uint8Array(sizeBytes), NOW_MS - ageMs, "client"), undefined);
    return run(3 * REQUEST_TIME_MS);
  };
  assert.deepEqual(copiesOf(100), ["0 at 0", "1 at 400", "2 at 400", "3 at 2400", "0 at 2400"]);
  assert.deepEqual(copiesOf(1_500_000), ["0 at 0", "1 at 1200", "2 at 1200", "3 at 3200", "0 at 3200"]);
  assert.deepEqual(copiesOf(100, REQUEST_TIME_MS - 300), ["0 at 0"]);
});

test("one whose time no master would take is not handed in at all", () => {
  const { handedIn, run } = learner();
  for (const offMs of [-REQUEST_TIME_MS, REQUEST_TIME_MS])
    assert.equal(handedIn.add("a", new Uint8Array(1), NOW_MS + offMs, "client"), "otherTime");
  assert.deepEqual(run(1_000), []);
});

test("one client of a learner leaves room for others, and gets its own back", () => {
  const { handedIn, run } = learner();
  const bytes = new Uint8Array(1 << 14);
  const fill = (client: string): number => {
    let count = 0;
    while (handedIn.add(`${client} ${count}`, bytes, NOW_MS, client) === undefined) count++;
    return count;
  };
  const half = HANDED_IN_SIZE_BYTES_MAX / bytes.length / 2;
  assert.deepEqual([fill("greedy"), fill("other")], [half, half / 2]);
  for (let count = 0; count < half / 2; count++) handedIn.end(`other ${count}`);
  run(2 * REQUEST_TIME_MS);
  assert.equal(fill("greedy"), half);
});

test("it has few large requests on their way, and its small ones pass them", () => {
  const { handedIn } = learner();
  const add = (name: string, sizeBytes: number) =>
    handedIn.add(name, new Uint8Array(sizeBytes), NOW_MS, "client");
  for (let i = 0; i < 6; i++) assert.equal(add(`${i}`, HEAVY_SIZE_BYTES_MAX / 6), undefined);
  assert.deepEqual([add("large", 100_000), add("small", 1_000)], ["tooManyRequests", undefined]);
});

test("large requests leave at the pace of a master that floods, and small ones at once", () => {
  const { handedIn, run } = learner();
  for (let i = 0; i < 6; i++) handedIn.add(`${i}`, new Uint8Array(1 << 20), NOW_MS, "client");
  handedIn.add("small", new Uint8Array(1), NOW_MS, "client");
  for (const done of ["0", "1", "2", "3", "5", "small"]) handedIn.end(done);
  const timesMs = run(1_000).map((sent) => Number(sent.split(" ")[2]));
  assert.deepEqual(timesMs, [0, 0, 0, 0, 0, 400]);
});

test("a client with one large request passes those with many, of which the last are given up", () => {
  const { handedIn, run } = learner();
  const names = ["a", "b", "c", "d"].flatMap((client) => [0, 1, 2, 3, 4, 5].map((i) => client + i));
  for (const name of names) handedIn.add(name, new Uint8Array(1 << 20), NOW_MS, name[0]!);
  const bytes = new Uint8Array(50_000);
  handedIn.add("light", bytes, NOW_MS, "light");
  run(700);
  assert.ok(handedIn.isOwn("light", bytes));
  assert.deepEqual(handedIn.tooLate(), []);
  run(REQUEST_TIME_MS - 300);
  assert.deepEqual(handedIn.tooLate(), ["b4", "b5", "c4", "c5", "d4", "d5"]);
});

test("nor does a client with a few small ones keep a larger one waiting", () => {
  const { handedIn, run } = learner();
  const [small, large] = [new Uint8Array(200_000), new Uint8Array(1_500_000)];
  const waiting = new Set<string>();
  for (let ms = 100, count = 0; ms <= 4_000; ms += 100) {
    for (const name of waiting) if (handedIn.isOwn(name, small) && waiting.delete(name)) handedIn.end(name);
    for (; waiting.size < 7; count++)
      waiting.add(`${count}`) && handedIn.add(`${count}`, small, NOW_MS, "busy");
    if (ms === 3_000) handedIn.add("large", large, NOW_MS, "other");
    run(ms);
  }
  assert.ok(handedIn.isOwn("large", large));
});

test("nor do both together", () => {
  const { handedIn, run } = learner();
  const [small, large, honest] = [
    new Uint8Array(100_000),
    new Uint8Array(1_500_000),
    new Uint8Array(600_000),
  ];
  const waiting = new Set<string>();
  for (let ms = 100, count = 0; ms <= 4_000; ms += 100) {
    for (const name of waiting) if (handedIn.isOwn(name, small) && waiting.delete(name)) handedIn.end(name);
    for (; waiting.size < 5; count++)
      waiting.add(`${count}`) && handedIn.add(`${count}`, small, NOW_MS, "few");
    for (let i = 0; i < count; i++) if (handedIn.isOwn(`large ${i}`, large)) handedIn.end(`large ${i}`);
    while (handedIn.add(`large ${count}`, large, NOW_MS, "many") === undefined) count++;
    if (ms === 2_800) handedIn.add("honest", honest, NOW_MS, "other");
    run(ms);
  }
  assert.ok(handedIn.isOwn("honest", honest));
});

test("a small one does not wait for a turn of all that have large ones", () => {
  const { handedIn, run } = learner();
  const [large, small] = [new Uint8Array(1_500_000), new Uint8Array(50_000)];
  for (const i of "12") for (const client of "abcdefgh") handedIn.add(client + i, large, NOW_MS, client);
  run(600);
  handedIn.add("small", small, NOW_MS, "other");
  run(1_200);
  assert.ok(handedIn.isOwn("small", small));
});

test("no copy leaves of a request whose client has given up", () => {
  const givenUp = new Set<string>();
  const { handedIn, run } = learner(givenUp);
  for (let i = 0; i < 6; i++) handedIn.add(`${i}`, new Uint8Array(1 << 20), NOW_MS, "client");
  const sent = [...run(0)];
  for (let i = 0; i < 6; i++) givenUp.add(`${i}`);
  assert.deepEqual(run(5_000), sent);
  assert.deepEqual(handedIn.tooLate(), ["4", "5"]);
});
