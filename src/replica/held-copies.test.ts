/** Followers keep their copies of a request to all back: what that saves, and how little a leader gains by it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { VOTE_LANE_SIZE_BYTES } from "../base/limits.ts";
import { decodeMessage } from "../consensus/messages.ts";
import { BROADCAST_RULES, type BroadcastRequest } from "./broadcast-request.ts";
import { HELD_MAX } from "./held-copies.ts";
import { put, TestCluster, type TestOptions } from "./testing/cluster.ts";

class Scene {
  readonly cluster: TestCluster;
  readonly leader: number;
  readonly followers: readonly number[];
  #number = 0;

  constructor(options: TestOptions = {}) {
    this.cluster = new TestCluster(4, options, [], undefined, BROADCAST_RULES);
    this.cluster.run(500);
    this.leader = this.cluster.nodes.findIndex(({ replica }) => replica.isLeading);
    this.followers = [0, 1, 2, 3].filter((member) => member !== this.leader);
    // So that all know what an instance takes.
    this.cluster.submit(this.leader, put("first", ""));
    this.cluster.run(100);
  }

  get follower() {
    return this.cluster.nodes[this.followers[0]!]!.replica;
  }

  request(value = ""): BroadcastRequest {
    const sentAtMs = 1_700_000_000_000 + this.cluster.now;
    const name = { client: new Uint8Array(16), number: ++this.#number, sentAtMs };
    return { type: "broadcast", name, operation: put("key", value) };
  }

  /** How long the followers take to answer, where the leader gets its copy so much later than they. */
  ask(lateMs: number, value = ""): number {
    const { cluster } = this;
    const request = this.request(value);
    const ids = this.followers.map((member) => cluster.submit(member, request));
    let tookMs = 0;
    for (; !ids.every((id) => typeof cluster.results.get(id) === "object"); tookMs++) {
      assert.ok(tookMs < 3_000, "answered");
      if (tookMs === lateMs) cluster.submit(this.leader, request);
      cluster.run(1);
    }
    return tookMs;
  }

  /** Instances that twenty requests take, one after the other. */
  instancesOfTwenty(): number {
    const before = this.follower.lastExecuted;
    for (let i = 0; i < 20; i++) {
      this.ask(0);
      this.cluster.run(7);
    }
    return this.follower.lastExecuted - before;
  }
}

const NEVER = -1;
/** In the test cluster: the turn, the bundle, and three steps. */
const UNHELD_MS = 5;

test("a request to all takes one instance", () => {
  assert.equal(new Scene().instancesOfTwenty(), 20);
});

test("a request that the leader does not get is done a moment later, and nobody is blamed", () => {
  const scene = new Scene();
  const tookMs = scene.ask(NEVER);
  assert.ok(tookMs > UNHELD_MS && tookMs <= 25, `${tookMs} ms`);
  for (let i = 0; i < 500; i++) scene.ask(NEVER);
  assert.ok(scene.cluster.nodes[scene.leader]!.replica.isLeading);
});

test("a leader that ignores its copies, or brings them just before a tick, gains little time; afterwards all is as before", () => {
  for (const lateMs of [NEVER, 10, 14]) {
    const scene = new Scene();
    let tookMs = 0;
    for (let i = 0; i < 1_000; i++) tookMs += scene.ask(lateMs);
    assert.ok((1_000 * UNHELD_MS) / tookMs >= 0.8, `${tookMs} ms where it is ${lateMs} ms late`);
    scene.cluster.run(1_000);
    assert.equal(scene.instancesOfTwenty(), 20);
  }
});

test("a leader that hears nothing is replaced, though only requests to all wait", () => {
  const scene = new Scene();
  scene.cluster.drop = (_, to) => to === scene.leader;
  assert.ok(scene.ask(NEVER) < 1_000);
});

test("large copies, and those beyond the bound, are not held", () => {
  const scene = new Scene();
  const { cluster, followers } = scene;
  const submit = (value = "") => cluster.submit(followers[0]!, scene.request(value));
  const large = submit("x".repeat(VOTE_LANE_SIZE_BYTES));
  cluster.run(9);
  assert.ok(cluster.results.has(large));
  const ids = Array.from({ length: HELD_MAX + 3 }, () => submit());
  cluster.run(UNHELD_MS);
  assert.equal(ids.filter((id) => cluster.results.has(id)).length, 3);
});

test("beside a flood no copy is held, so that the flood is paced", () => {
  const scene = new Scene({ paceLoadBytes: 200_000 });
  scene.cluster.submit(scene.leader, put("flood", "x".repeat(120_000)));
  scene.cluster.run(20);
  assert.equal(scene.ask(NEVER), UNHELD_MS);
  scene.cluster.run(1_000);
  scene.ask(0);
  scene.cluster.run(20);
  assert.equal(scene.instancesOfTwenty(), 20);
});

test("a member that holds a copy wants its ticks, and tells who waits when it gives up", () => {
  const scene = new Scene();
  scene.cluster.run(3_000);
  assert.ok(scene.follower.isAtRest);
  const id = scene.cluster.submit(scene.followers[0]!, scene.request());
  assert.ok(!scene.follower.isAtRest);
  const out: Parameters<typeof scene.follower.giveUp>[0] = [];
  scene.follower.giveUp(out);
  assert.deepEqual(out, [{ type: "failed", id, reason: "stopped" }]);
});

test("a leader cannot stretch the time for which copies are held, by being early to each follower in turn", () => {
  const scene = new Scene();
  const { cluster, leader, followers } = scene;
  const isLeading = () => cluster.nodes[leader]!.replica.isLeading;
  // Else the others would follow that one at once (consensus/lone-voters.ts).
  cluster.drop = (_, __, bytes) => decodeMessage(bytes).type === "shown";
  for (let i = 0; i < 600 && isLeading(); i++) {
    const late: [number, Uint8Array][] = [];
    cluster.alter = (from, to, bytes) => {
      if (from !== leader || to === followers[i % 3]) return undefined;
      late.push([to, bytes]);
      return [];
    };
    const request = scene.request();
    for (const member of [leader, ...followers]) cluster.submit(member, request);
    cluster.run(Math.min(15, Math.floor(0.08 * i)));
    cluster.alter = () => undefined;
    for (const [to, bytes] of late) cluster.send(leader, to, bytes);
    cluster.run(4);
  }
  assert.ok(!isLeading());
});

test("a copy that is held when a view ends is handed in by the replica that succeeds", () => {
  // Two clusters with the same history stand for the two views.
  const [before, after] = [new Scene(), new Scene()];
  const id = before.cluster.submit(before.followers[0]!, before.request());
  after.follower.succeed(before.follower);
  // As the succession does when a view begins.
  after.cluster.nodes[after.followers[0]!]!.wantsWork = true;
  assert.ok(!after.cluster.results.has(id));
  after.cluster.run(UNHELD_MS);
  assert.equal(typeof after.cluster.results.get(id), "object");
});
