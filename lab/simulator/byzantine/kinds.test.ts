/** No kind of message is left in which liars only tell the truth. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeMessage, type MessageType } from "../../../src/consensus/messages.ts";
import { type Envelope, isPlain, unwrap } from "../../../src/replica/envelope.ts";
import { optionsOfSiege, quietOptions } from "../siege.ts";
import { Simulation } from "../simulation.ts";
import { withViews } from "../views.ts";
import type { Behaviour, Sending } from "./behaviour.ts";
import { ALL_MAKERS, BEHAVIOURS } from "./catalogue.ts";
import { VIEW_BEHAVIOURS, VIEW_MAKERS, type ViewBehaviourName } from "./view-lies.ts";

/** A behaviour that makes up messages of each kind. Those that repeat, delay or change whatever comes do not count. */
const LIARS: Readonly<Record<MessageType, keyof typeof ALL_MAKERS>> = {
  bundle: "forgeBundles",
  propose: "equivocate",
  write: "doubleVote",
  accept: "eagerVote",
  stop: "stopSpam",
  stopData: "falseLogged",
  sync: "wrongSync",
  authority: "forgedCertificates",
  authorityRequest: "idleQuestions",
  heartbeat: "falseProgress",
  bundleRequest: "idleQuestions",
  valueRequest: "idleQuestions",
  value: "falseDecisionClaim",
  acceptRequest: "askFirst",
  decisionsRequest: "idleQuestions",
  decisions: "forgedCertificates",
  checkpoint: "falseExecution",
  checkpointCertificate: "forgedCheckpoint",
  fence: "idleQuestions",
  fenceReply: "farFence",
  stateRequest: "idleQuestions",
  stateReply: "corruptBodies",
  decided: "falseDecisionClaim",
  reminder: "falseReminders",
  proof: "slander",
  shown: "falseShown",
  request: "idleQuestions",
};

const VIEW_LIARS: Readonly<Record<Envelope["type"], ViewBehaviourName>> = {
  ofView: "otherViews",
  announcement: "falseAnnouncements",
  ending: "otherViews",
};

function isKnown(first: Uint8Array): boolean {
  try {
    decodeMessage(first);
    return true;
  } catch (error) {
    return (error as Error).message !== "unknown message type";
  }
}

test("each first byte that a master understands has its liar", () => {
  const firsts = Array.from({ length: 256 }, (_, byte) => Uint8Array.of(byte));
  assert.equal(firsts.filter(isKnown).length, Object.keys(LIARS).length);
  assert.equal(firsts.filter((first) => !isPlain(first)).length, Object.keys(VIEW_LIARS).length);
});

/** The same behaviour; notes the kinds of what it says that its replica did not. */
function watched(behaviour: Behaviour, told: Set<string>): Behaviour {
  const note = (sendings: readonly Sending[] = [], truth?: Sending) => {
    for (const { message } of sendings) if (message !== truth?.message) told.add(message.type);
    return sendings;
  };
  return {
    bend(sending, mind) {
      const bent = behaviour.bend?.(sending, mind);
      return bent && note(bent, sending);
    },
    hear: (from, message, mind) => note(behaviour.hear?.(from, message, mind)),
    act: (mind) => note(behaviour.act?.(mind)),
  };
}

for (const name of new Set(Object.values(LIARS))) {
  const kinds = Object.keys(LIARS).filter((kind) => LIARS[kind as MessageType] === name);
  test(`seeds draw ${name}, which lies in ${kinds.join(", ")}`, (t) => {
    assert.ok(BEHAVIOURS.includes(name));
    const told = new Set<string>();
    const make = ALL_MAKERS[name];
    t.mock.method(ALL_MAKERS, name, () => watched(make(), told));
    const options = optionsOfSiege({ behaviour: name, n: 4, attackMs: 1_500 }, 1);
    const workload = { ...options.workload, thinkMeanMs: 150 };
    const consensus = { ...options.consensus, checkpointInstances: 4 };
    new Simulation({ ...options, workload, consensus, livenessMs: 0 }).run();
    assert.deepEqual(
      kinds.filter((kind) => !told.has(kind)),
      [],
    );
  });
}

test("where members change, seeds draw lies in each kind of envelope, and the cluster bears them", (t) => {
  const told = new Set<string>();
  for (const name of new Set(Object.values(VIEW_LIARS))) {
    const make = VIEW_MAKERS[name];
    t.mock.method(VIEW_MAKERS, name, () => {
      const behaviour = make();
      const act: typeof behaviour.act = (mind) => {
        const lie = behaviour.act(mind);
        try {
          if (lie !== undefined && "bytes" in lie) told.add(`${unwrap(lie.bytes).type} ${name}`);
        } catch {
          // What was cut short is of no kind.
        }
        return lie;
      };
      return { ...behaviour, act };
    });
  }
  const withLiar = (seed: number, behaviours: readonly ViewBehaviourName[]) =>
    withViews({ ...quietOptions(4, seed), faulty: [{ member: 1, kind: "byzantine", behaviours, zeal: 1 }] });
  const drawn = Array.from({ length: 20 }, (_, seed) => withLiar(seed, []).faulty)
    .flat()
    .flatMap((liar) => (liar.kind === "byzantine" ? liar.behaviours : []));
  assert.deepEqual(new Set(drawn), new Set(VIEW_BEHAVIOURS));

  const options = withLiar(4, VIEW_BEHAVIOURS);
  const workload = { ...options.workload, thinkMeanMs: 300 };
  const views = { meanMs: 300, spares: 2 };
  const { violations, counts } = new Simulation({ ...options, workload, views, safetyMs: 3_000 }).run();
  assert.deepEqual(violations, []);
  for (const name of VIEW_BEHAVIOURS) assert.ok(counts.acted[name]! > 0, name);
  for (const [kind, name] of Object.entries(VIEW_LIARS)) assert.ok(told.has(`${kind} ${name}`), kind);
});
