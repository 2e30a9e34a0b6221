/** Members that were removed still have their keys, and were a quorum once. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { CertificateChecker } from "../consensus/certificates.ts";
import type { Membership } from "../consensus/membership.ts";
import {
  type DecisionCertificate,
  decodeMessage,
  encodeMessage,
  type Message,
} from "../consensus/messages.ts";
import { checkpointStatement } from "../consensus/statements.ts";
import { unwrap, wrap, wrapAnnouncement } from "./envelope.ts";
import type { SignedChange } from "./signed-change.ts";
import { encodeRequest } from "./state-requests.ts";
import { put, readKey, TestCluster, testSigner, testVerifier } from "./testing/cluster.ts";
import { change } from "./testing/going-on.ts";
import { operatorsOf, signWith, viewChange } from "./testing/operator.ts";

const REMOVED = [0, 1, 2];
/** The one that is left of the first four hands on what the others make up. */
const ACCOMPLICE = 3;
const CORRECT = [4, 5, 6];
const NEWCOMER = 7;
const ASK_STATE: Message = { type: "stateRequest", cid: 0, request: encodeRequest({ type: "manifest" }) };
const ASK_DECISIONS: Message = { type: "decisionsRequest", from: 1 };

function write(cluster: TestCluster, value: string, count: number): void {
  for (let i = 0; i < count; i++) {
    cluster.submit(ACCOMPLICE, put("key", value));
    cluster.run(10);
  }
}

const replace = (cluster: TestCluster, numbers: readonly number[]) =>
  change(cluster, ACCOMPLICE, numbers, 20);

/** Replaces three of the first four, and gives the change that adds the newcomer. */
function replaceThree(cluster: TestCluster): SignedChange {
  for (const gone of REMOVED) {
    cluster.join(replace(cluster, [gone + 1, gone + 2, gone + 3, gone + 4]));
    cluster.run(300);
    cluster.kill(gone);
  }
  return replace(cluster, [ACCOMPLICE, ...CORRECT, NEWCOMER]);
}

/** The checkpoint and the decisions that the first member hands out now. */
function historyOf(cluster: TestCluster, question: Message): Message[] {
  const answers: Message[] = [];
  cluster.observe = (member, output) => {
    if (member === 0 && output.type === "send" && output.to === 1)
      answers.push(decodeMessage(output.bytes.slice()));
  };
  cluster.send(1, 0, question);
  cluster.run(5);
  cluster.observe = () => {};
  return answers.filter(isCertified);
}

function isCertified({ type }: Message): boolean {
  return type === "checkpointCertificate" || type === "decisions";
}

/** Signed anew for this view: by the accomplice in its place, and by old keys in those of the correct members. */
function withOldKeys(message: Message, view: Membership): Message {
  const signers = [ACCOMPLICE, ...REMOVED].map((number) => testSigner(number));
  const checker = new CertificateChecker(view, testVerifier);
  const decided = (certificate: DecisionCertificate): DecisionCertificate => {
    const accept = certificate.accepts[0]!;
    const statement = checker.statementOf(certificate, accept).slice();
    const accepts = signers.map((signer, member) => ({
      ...accept,
      member,
      signature: signer.sign(statement),
    }));
    return { ...certificate, accepts };
  };
  if (message.type === "decisions") return { ...message, certificate: decided(message.certificate) };
  if (message.type !== "checkpointCertificate") return message;
  const { cid, root } = message.certificate;
  const statement = checkpointStatement(view.digest, cid, root).slice();
  const signatures = signers.map((signer, member) => ({ member, signature: signer.sign(statement) }));
  return { ...message, certificate: { cid, root, signatures }, decision: decided(message.decision) };
}

test("three removed members of four make up another history, and a newcomer takes the real one", () => {
  const real = new TestCluster(4, { checkpointInstances: 8 });
  write(real, "real", 20);
  const told = replaceThree(real);
  const view = real.nodes[ACCOMPLICE]!.succession.membership;
  assert.ok(REMOVED.every((number) => view.seatOf(number) < 0));

  // The made-up history is that of a second cluster with the same genesis and views. Its first view is certified as it should be.
  const madeUp = new TestCluster(4, { checkpointInstances: 8 });
  write(madeUp, "made up", 3);
  const early = historyOf(madeUp, ASK_DECISIONS);
  write(madeUp, "made up", 40);
  early.push(...historyOf(madeUp, ASK_STATE));
  assert.deepEqual(
    early.map(({ type }) => type),
    ["decisions", "checkpointCertificate"],
  );
  madeUp.join(replaceThree(madeUp));
  madeUp.run(500);

  // The newcomer hears nobody else for long, and even has links to the removed ones, which the process would refuse.
  const liars = [...REMOVED, ACCOMPLICE];
  for (const number of REMOVED) real.nodes[number]!.up = true;
  real.alter = (from, to) =>
    REMOVED.includes(from) || (from === ACCOMPLICE && to === NEWCOMER) ? [] : undefined;
  real.drop = (from, to) => to === NEWCOMER && CORRECT.includes(from);
  real.join(told);
  const tell = (bytes: Uint8Array) => {
    for (const liar of liars) real.send(liar, NEWCOMER, bytes);
  };
  const offer = (message: Message) =>
    tell(wrap(view.viewId, encodeMessage(withOldKeys(message, view))).slice());
  // Whatever it asks is answered from the made-up state.
  real.observe = (member, output) => {
    if (member === NEWCOMER && output.type === "send") madeUp.send(NEWCOMER, ACCOMPLICE, output.bytes);
  };
  madeUp.alter = (from, to, bytes) => {
    const envelope = unwrap(bytes);
    if (from === ACCOMPLICE && to === NEWCOMER && envelope.type === "ofView")
      offer(decodeMessage(envelope.bytes));
    return from === NEWCOMER || to === NEWCOMER ? [] : undefined;
  };
  const oldKeys = operatorsOf(3, REMOVED);
  const comeback = signWith(REMOVED, viewChange(view, [...liars, NEWCOMER], oldKeys), oldKeys);
  const newcomer = real.nodes[NEWCOMER]!;
  const run = (durationMs: number, allowed: readonly (string | undefined)[]) => {
    for (let ms = 0; ms < durationMs; ms += 5) {
      if (ms % 500 === 0) {
        for (const message of early) tell(encodeMessage(message).slice());
        offer(early[0]!);
        tell(wrapAnnouncement([comeback]));
        madeUp.send(NEWCOMER, ACCOMPLICE, wrap(view.viewId, encodeMessage(ASK_STATE)).slice());
      }
      madeUp.run(5);
      real.run(5);
      const value = readKey(real, NEWCOMER, "key")[0]?.[0];
      assert.ok(allowed.includes(value), `the newcomer has "${value}"`);
      assert.equal(newcomer.succession.membership.viewId, view.viewId);
    }
  };
  run(3_000, [undefined]);
  assert.equal(newcomer.replica.serving, false);
  const complaints = real.traces.flatMap(({ member, event }) =>
    member === NEWCOMER && event.kind === "misbehaviour" ? [event.what] : [],
  );
  assert.ok(complaints.includes("checkpoint certificate that is none"), `${complaints}`);

  real.drop = () => false;
  run(2_000, [undefined, "real"]);
  assert.deepEqual(readKey(real, NEWCOMER, "key"), [["real", 20]]);
  assert.ok(newcomer.replica.serving);
});
