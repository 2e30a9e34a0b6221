/** State transfer with a member that shows checkpoints which nobody else hands out. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  type CheckpointCertificate,
  type DecisionCertificate,
  decodeMessage,
  encodeMessage,
  type Message,
} from "../consensus/messages.ts";
import { StateDigest } from "../store/state-digest.ts";
import { StateInstaller } from "../store/state-transfer.ts";
import type { ReplicaOutput } from "./contract.ts";
import { decodeRequest } from "./state-requests.ts";
import { put, TestCluster } from "./testing/cluster.ts";
import { transfers } from "./testing/transfers.ts";
import { overwriteKeys } from "./testing/writes.ts";

type StateReply = Extract<Message, { type: "stateReply" }>;

const LIAR = 0;
const VICTIM = 3;
/** Instances between checkpoints. */
const EVERY = 4;

/**
 * The liar shows nobody its CHECKPOINTs, so that without the victim none becomes stable, and collects what proves
 * them: its own signature with the one of a correct member, and the ACCEPTs of the instance.
 */
class Attack {
  readonly #cluster: TestCluster;
  readonly #checkpoints = new Map<number, CheckpointCertificate>();
  readonly #decisions = new Map<number, DecisionCertificate>();
  /** Whether an answer of the liar to a request for a part of a state leaves. */
  answers: (reply: StateReply) => boolean = () => false;

  constructor(cluster: TestCluster) {
    this.#cluster = cluster;
    cluster.alter = (from, _to, bytes) => {
      if (from !== LIAR) return undefined;
      const message = decodeMessage(bytes);
      const { type } = message;
      if (type === "checkpoint" || type === "checkpointCertificate" || type === "decisions") return [];
      return type === "stateReply" && !this.answers(message) ? [] : undefined;
    };
    cluster.observe = (member, output) => {
      if (output.type === "send" && output.to === VICTIM) this.#note(member, decodeMessage(output.bytes));
    };
  }

  #note(member: number, message: Message): void {
    if (message.type === "checkpoint" && member < 2) {
      const { cid, root, signature } = message;
      const signatures = this.#checkpoints.get(cid)?.signatures ?? [];
      if (signatures.some((signed) => signed.member === member)) return;
      this.#checkpoints.set(cid, { cid, root, signatures: [...signatures, { member, signature }] });
    } else if (message.type === "accept") {
      const { cid, regency, digest, signature, executedCid, executionHash } = message;
      const accepts = this.#decisions.get(cid)?.accepts ?? [];
      if (accepts.some((accept) => accept.member === member)) return;
      const accept = { member, signature, executedCid, executionHash, late: false };
      this.#decisions.set(cid, { cid, regency, digest, accepts: [...accepts, accept] });
    }
  }

  /** Shows the victim the newest checkpoint that a correct member and the liar have signed. */
  show(): void {
    const signed = [...this.#checkpoints.values()].filter(({ signatures }) => signatures.length === 2);
    const certificate = signed.at(-1)!;
    const decision = this.#decisions.get(certificate.cid)!;
    this.#cluster.send(LIAR, VICTIM, { type: "checkpointCertificate", certificate, decision });
  }
}

/** A victim that misses decisions, and is shown a checkpoint that nobody else hands out. */
function shownInVain(): TestCluster {
  const cluster = new TestCluster(4, { checkpointInstances: EVERY, keptCheckpoints: 4 });
  cluster.run(50);
  overwriteKeys(cluster, 5);
  const attack = new Attack(cluster);
  const types = ["propose", "write", "accept", "decisions"];
  cluster.drop = (_, to, bytes) => to === VICTIM && types.includes(decodeMessage(bytes).type);
  overwriteKeys(cluster, 5);
  attack.show();
  return cluster;
}

function assertGoesOn(missingMs: number, begun: number): void {
  const cluster = shownInVain();
  cluster.run(missingMs);
  assert.equal(transfers(cluster, "start", VICTIM), begun);
  cluster.drop = () => false;
  overwriteKeys(cluster, 20);
  cluster.run(500);
  const { replica } = cluster.nodes[VICTIM]!;
  assert.equal(replica.lastExecuted, replica.lastDecided);
  assert.equal(replica.lastExecuted, cluster.nodes[1]!.replica.lastExecuted);
  assert.equal(replica.serving, true);
}

test("a checkpoint that a single member offers is no reason to stop", () => {
  assertGoesOn(1_900, 0);
});

test("after a transfer that came to nothing a member goes on from the state that it has", () => {
  assertGoesOn(13_000, 1);
});

test("once a transfer is given up, the own state is looked after again", (context) => {
  const { mock } = context.mock.method(StateDigest.prototype, "pause");
  const cluster = shownInVain();
  const runUntil = (phase: "start" | "failed") => {
    for (let i = 0; transfers(cluster, phase, VICTIM) === 0; i++) {
      assert.ok(i < 20_000, phase);
      cluster.run(1);
    }
  };
  const { drop } = cluster;
  cluster.drop = (from, to, bytes) => decodeMessage(bytes).type === "stateReply" || drop(from, to, bytes);
  runUntil("start");
  const digest = mock.calls[0]!.this as StateDigest;
  assert.ok(digest.certified === undefined);
  runUntil("failed");
  assert.ok(digest.certified !== undefined);
});

/**
 * A victim that is back after so long that only a state helps, and a liar that shows it others all the time. What the
 * others offer reaches it once there was a transfer of this phase, so that the liar's is tried first.
 */
function assertComesBack(
  phase: "start" | "failed",
  answers: (reply: StateReply, nowMs: number) => boolean,
): void {
  const cluster = new TestCluster(4, { checkpointInstances: EVERY });
  cluster.run(50);
  overwriteKeys(cluster, 2);
  cluster.kill(VICTIM);
  // Some two dozen chunks of state.
  overwriteKeys(cluster, 40, 40);
  const attack = new Attack(cluster);
  attack.answers = (reply) => answers(reply, cluster.now);
  overwriteKeys(cluster, 2 * EVERY);
  cluster.drop = (from, to, bytes) =>
    from !== LIAR &&
    decodeMessage(bytes).type === "checkpointCertificate" &&
    // Nor does the victim tell the others what the liar has shown to it: they would hand that out, too.
    (from === VICTIM || (to === VICTIM && transfers(cluster, phase, VICTIM) === 0));
  cluster.start(VICTIM);
  for (let i = 0; i < 400 && transfers(cluster, "done", VICTIM) === 0; i++) {
    attack.show();
    cluster.run(100);
  }
  assert.equal(transfers(cluster, "done", VICTIM), 1, "a state has come");
  assert.ok(transfers(cluster, "start", VICTIM) > 1, "the liar's checkpoint was tried");
  assert.equal(transfers(cluster, "failed", VICTIM), phase === "failed" ? 1 : 0);
  cluster.run(1_000);
  assert.equal(cluster.nodes[VICTIM]!.replica.lastExecuted, cluster.nodes[1]!.replica.lastExecuted);
}

test("a checkpoint that more than f members offer takes the place of a newer one that only a liar has", () => {
  assertComesBack("start", () => false);
});

test("a liar that hands its state out in a trickle holds nobody up for long", (context) => {
  const { mock } = context.mock.method(StateInstaller.prototype, "addChunkPart");
  let answeredAtMs = 0;
  assertComesBack("failed", ({ request }, nowMs) => {
    if (decodeRequest(request)?.type !== "chunkPart") return true;
    if (nowMs - answeredAtMs < 3_000) return false;
    answeredAtMs = nowMs;
    return true;
  });
  const ofLiar = mock.calls.filter((call) => call.this === mock.calls[0]!.this);
  assert.ok(ofLiar.length >= 3 && ofLiar.length < mock.callCount(), `${ofLiar.length} parts of the liar's`);
});

test("a member that takes a state makes headway, though it executes nothing", () => {
  const cluster = new TestCluster(4, { checkpointInstances: EVERY });
  cluster.run(50);
  cluster.kill(VICTIM);
  overwriteKeys(cluster, 10 * EVERY);
  cluster.start(VICTIM);
  const { replica } = cluster.nodes[VICTIM]!;
  const { lastExecuted, headway } = replica;
  const seen = new Set([headway]);
  cluster.observe = () => {
    if (replica.lastExecuted === lastExecuted) seen.add(replica.headway);
  };
  cluster.run(5_000);
  assert.ok(replica.serving && seen.size > 2, String([...seen]));
});

test("messages that came for what lies behind one state are forgotten when another one is fetched", () => {
  const cluster = new TestCluster(4, { checkpointInstances: EVERY });
  cluster.run(50);
  overwriteKeys(cluster, 2);
  cluster.kill(VICTIM);
  overwriteKeys(cluster, 10 * EVERY);
  cluster.start(VICTIM);
  cluster.drop = (_, to, bytes) => to === VICTIM && decodeMessage(bytes).type === "stateReply";
  let most = 0;
  for (let i = 0; i < 20; i++) {
    overwriteKeys(cluster, EVERY);
    cluster.run(500);
    most = Math.max(most, cluster.nodes[VICTIM]!.replica.holdings().messagesAhead);
  }
  assert.ok(transfers(cluster, "start", VICTIM) > 10);
  // A PROPOSE, and a WRITE and an ACCEPT of each, for 8 instances at two places.
  assert.ok(most > 0 && most <= 2 * 8 * 7, `${most} messages`);
});

/**
 * Clients write, and the liar answers the victim's requests for parts just before it would count as silent.
 *
 * @param unlucky correct members of which one answer is lost
 */
function assertOutrunsSlowLiar(checkpointInstances: number, isEmpty: boolean, unlucky: number[]): void {
  const cluster = new TestCluster(4, { checkpointInstances });
  cluster.run(50);
  cluster.kill(VICTIM);
  overwriteKeys(cluster, 3 * checkpointInstances, 20);
  const toLose = new Set(unlucky);
  const held: { readonly untilMs: number; readonly message: Message }[] = [];
  cluster.alter = (from, _to, bytes) => {
    const message = decodeMessage(bytes);
    if (message.type !== "stateReply" || message.cid === 0) return undefined;
    if (from !== LIAR) return toLose.delete(from) ? [] : undefined;
    const reply = isEmpty ? new Uint8Array(0) : message.reply;
    held.push({ untilMs: cluster.now + 480, message: { ...message, reply } });
    return [];
  };
  cluster.start(VICTIM);
  const { replica } = cluster.nodes[VICTIM]!;
  for (let i = 0; i < 1_000 && !replica.serving; i++) {
    overwriteKeys(cluster, 1, 20);
    while (held.length > 0 && held[0]!.untilMs <= cluster.now)
      cluster.send(LIAR, VICTIM, held.shift()!.message);
  }
  assert.equal(toLose.size, 0);
  assert.ok(replica.serving, `no state after ${transfers(cluster, "start", VICTIM)} checkpoints`);
}

test("a liar that says late that it has no such part keeps nobody from a state", () => {
  assertOutrunsSlowLiar(20, true, []);
});

test("one lost answer of each correct member does not leave a slow liar as the only one that is asked", () => {
  assertOutrunsSlowLiar(60, false, [1, 2]);
});

test("no text is made of what a reply says that it answers, where that is no request", (context) => {
  const cluster = new TestCluster(4, { checkpointInstances: EVERY });
  cluster.run(50);
  cluster.kill(VICTIM);
  overwriteKeys(cluster, 40);
  let cid = 0;
  cluster.drop = (from, _to, bytes) => {
    const message = decodeMessage(bytes);
    if (from !== VICTIM || message.type !== "stateRequest" || message.cid === 0) return false;
    cid = message.cid;
    return true;
  };
  cluster.start(VICTIM);
  cluster.run(1_000);
  assert.ok(cid > 0);
  const request = new Uint8Array(1_000);
  const { mock } = context.mock.method(Object.getPrototypeOf(Uint8Array.prototype) as Uint8Array, "join");
  cluster.send(LIAR, VICTIM, { type: "stateReply", cid, request, reply: request });
  cluster.run(10);
  assert.ok(mock.calls.every((call) => (call.this as Uint8Array).length < request.length));
});

test("a false change of members that is decided while its checkpoint is put in place keeps nobody from voting", (context) => {
  const liar = 2;
  const cluster = new TestCluster(4, { checkpointInstances: 32, certifyInstances: 32 });
  const decided = () => cluster.nodes[0]!.replica.lastDecided;
  cluster.run(100);
  cluster.kill(VICTIM);
  // The liar keeps all decisions, as it would answer the victim.
  const runs: Uint8Array[] = [];
  const change = { type: "changeMembers", change: new Uint8Array(8), signature: new Uint8Array(64) } as const;
  for (const end of [32, 64, 96]) {
    while (decided() < end) {
      if (decided() === 95) cluster.submit(liar, change);
      else cluster.submit(0, put(`k${cluster.now}`, "v"));
      cluster.run(12);
    }
    cluster.run(100);
    const out: ReplicaOutput[] = [];
    const bytes = encodeMessage({ type: "decisionsRequest", from: end - 31 });
    const now = { monotonicMs: cluster.now, wallMs: 1_700_000_000_000 + cluster.now };
    cluster.nodes[liar]!.succession.step({ type: "message", from: VICTIM, bytes }, now, out);
    runs.push(...out.flatMap((output) => (output.type === "send" ? [output.bytes.slice()] : [])));
  }
  // It says nothing more, but for those, in the 3 ms that the victim needs.
  cluster.alter = (from) => (from === liar ? [] : undefined);
  const { finish } = StateInstaller.prototype;
  const { mock } = context.mock.method(
    StateInstaller.prototype,
    "finish",
    function* (this: StateInstaller, ...given: Parameters<typeof finish>) {
      for (const run of runs) cluster.send(liar, VICTIM, run);
      for (const untilMs = cluster.now + 3; cluster.now < untilMs;) yield true;
      return yield* finish.apply(this, given);
    },
  );
  cluster.start(VICTIM);
  cluster.run(3_000);
  const id = cluster.submit(0, put("after", "v"));
  cluster.run(2_000);
  assert.equal(mock.callCount(), 1);
  assert.equal(typeof cluster.results.get(id), "object");
});
