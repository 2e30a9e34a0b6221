/** Each way in which a member convicts itself, and what looks like one and is none. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Membership } from "../../../src/consensus/membership.ts";
import { encodeMessage, type Message } from "../../../src/consensus/messages.ts";
import type { Value } from "../../../src/consensus/value.ts";
import { wrap } from "../../../src/replica/envelope.ts";
import { testHasher, testMembership, testVerifier } from "../../../src/replica/testing/cluster.ts";
import { Forge } from "../../../src/replica/testing/forge.ts";
import type { Violation } from "../history.ts";
import { Scheduler } from "../scheduler.ts";
import { Court } from "./court.ts";
import { type Guilty, Judge } from "./judge.ts";

const membership = testMembership(4);
const forge = new Forge(membership);
const first = forge.value([forge.bundle(0, 1)]);
const second = forge.value([]);

/** What the judge says when these messages are sent, each by its member. */
function judged(
  sent: readonly (readonly [from: number, message: Message])[],
  excused: readonly number[] = [],
): string {
  const found: Violation[] = [];
  const report = (violation: Violation) => found.push(violation);
  const world = {
    scheduler: new Scheduler(),
    viewOf: () => membership,
    makeJudge: (view: Membership, guilty: Guilty) => new Judge(view, testHasher, testVerifier, guilty),
    makeWitness: () => assert.fail("nothing is delivered"),
    positionOf: () => undefined,
  };
  const faulty = excused.map((member) => ({ member, kind: "byzantine", behaviours: [], zeal: 1 }) as const);
  const court = new Court(world, faulty, report);
  // As in any view but the first.
  for (const [from, message] of sent) court.sent(from, wrap(2, encodeMessage(message)));
  return found.map(({ message }) => message).join();
}

test("two votes in a ballot, two bundles under one number", () => {
  const { digest } = second;
  assert.match(
    judged([
      [1, forge.write(1, 1, 1, first.digest)],
      [1, forge.write(1, 1, 1, digest)],
    ]),
    /second WRITE/,
  );
  assert.match(
    judged([
      [0, forge.propose(1, first)],
      [0, forge.propose(1, second)],
    ]),
    /member 0 .* second WRITE/,
  );
  assert.match(
    judged([
      [1, forge.accept(1, 1, 1, first.digest)],
      [1, forge.accept(1, 1, 1, digest)],
    ]),
    /second ACCEPT/,
  );
  const bundles = ["a", "b"].map((content) => [2, forge.bundle(2, 7, { content }).message] as const);
  assert.match(judged(bundles), /second bundle 7 of incarnation 1/);
  assert.equal(
    judged([
      [1, forge.write(1, 1, 1, first.digest)],
      [1, forge.write(1, 2, 1, digest)],
    ]),
    "",
  );
});

test("a STOPDATA that hides an ACCEPT or a logged WRITE, whichever was signed first", () => {
  const accept = [1, forge.accept(1, 1, 1, first.digest)] as const;
  const silent = [1, forge.stopData(1, 2)] as const;
  assert.match(judged([accept, silent]), /hides its ACCEPT in ballot \(1, 1\) in the STOPDATA of regency 2/);
  assert.match(judged([silent, accept]), /hides its ACCEPT/);
  assert.match(judged([[1, forge.loggedWrite(1, 1, 1, first.digest)], silent]), /hides its logged WRITE/);
  const honest = forge.stopData(1, 2, { claims: [forge.claim([0, 1], 1, 1, first.digest)] });
  assert.equal(judged([accept, [1, honest]]), "");
  const decided = forge.stopData(1, 2, { decided: forge.decision([0, 1, 2], 1, 1, first.digest) });
  assert.equal(judged([accept, [1, decided]]), "");
});

test("signatures count inside what a liar passes on; its inventions do not", () => {
  const vote = [2, forge.write(2, 1, 1, second.digest)] as const;
  const shown = (signers: readonly number[]) =>
    [3, forge.stopData(3, 2, { claims: [forge.claim(signers, 1, 1, first.digest)] })] as const;
  assert.match(judged([vote, shown([2, 3])], [3]), /member 2 .* second WRITE/);
  const invented = forge.claim([3], 1, 1, first.digest);
  const [own] = invented.writes;
  const claims = [{ ...invented, writes: [{ ...own!, member: 2 }] }];
  assert.equal(judged([vote, [3, forge.stopData(3, 2, { claims })]], [3]), "");
});

test("two decisions, and what is wrong in itself", () => {
  assert.match(
    judged([first, second].map(({ digest }) => [1, forge.decided(1, 1, digest)])),
    /second DECIDED/,
  );
  assert.match(judged([[0, forge.propose(1, first, { cid: 2 })]]), /proposes a value of another instance/);
  const claims = [forge.claim([1], 1, 1, first.digest)];
  assert.match(judged([[1, forge.stopData(1, 2, { claims })]]), /reports a false claim/);
});

test("who is excused is not judged", () => {
  const votes = [first, second].map(({ digest }) => [1, forge.write(1, 1, 1, digest)] as const);
  assert.notEqual(judged(votes), "");
  assert.equal(judged(votes, [1]), "");
});

test("a vote for a value that does not fit the one before, its bundle, or the signer's own SYNC", () => {
  const bundle = forge.bundle(0, 2);
  const votedFor = (change: Partial<Value>) => {
    const next = forge.value([bundle], { previous: first, ...change });
    const proposed = [bundle.message, forge.propose(1, first), forge.propose(1, next)];
    return judged(
      [...proposed.map((message) => [0, message] as const), [2, forge.write(2, 1, 2, next.digest)]],
      [0],
    );
  };
  assert.equal(votedFor({}), "");
  assert.match(votedFor({ timestampMs: first.value.timestampMs }), /member 2 .* no later time/);
  assert.match(votedFor({ bundles: [forge.bundle(0, 3).reference] }), /out of order/);
  assert.match(votedFor({ bundles: [{ ...bundle.reference, sizeBytes: 1 }] }), /misnamed/);
  const claims = [forge.claim([0, 1], 1, 1, first.digest)];
  const reports = [0, 1, 2].map((member) => [member, forge.stopData(member, 2, { claims })] as const);
  const sync = [1, forge.sync(forge.authority(2, [0, 1, 2]), reports)] as const;
  assert.equal(judged([sync, [1, forge.propose(2, first)]]), "");
  assert.match(judged([sync, [1, forge.propose(2, second)]]), /than its SYNC binds/);
});
