import assert from "node:assert/strict";
import { test } from "node:test";
import { Instance } from "./instance.ts";
import type { WriteSignature } from "./messages.ts";
import { VoteArchive } from "./vote-archive.ts";

const fill = (size: number, byte: number) => new Uint8Array(size).fill(byte);

/** A WRITE; logged where it reports an execution. */
function write(
  member: number,
  executed?: { readonly cid: number; readonly hash: Uint8Array },
): WriteSignature {
  const logged = executed && { executedCid: executed.cid, executionHash: executed.hash };
  return { member, signature: fill(64, 100 + member), logged };
}

test("votes of older instances come back as they were given, also those that differ from the others", () => {
  const [digest, other, hash, otherHash] = [fill(32, 1), fill(32, 2), fill(32, 3), fill(32, 4)];
  const votes: readonly { readonly digest: Uint8Array; readonly vote: WriteSignature }[] = [
    { digest, vote: write(0) },
    { digest, vote: write(1, { cid: 7, hash }) },
    { digest: digest.slice(), vote: write(2, { cid: 7, hash }) },
    { digest: other, vote: write(3, { cid: 7, hash: otherHash }) },
    { digest: other, vote: write(4, { cid: 8, hash: otherHash }) },
    { digest, vote: write(5) },
  ];
  const accept = { member: 2, signature: fill(64, 9), executedCid: 7, executionHash: hash, late: false };
  const archive = new VoteArchive();
  const instance = new Instance(9, 7);
  const ballot = instance.ballot(1);
  for (const { digest, vote } of votes) {
    ballot.writes.add(digest, vote);
    if (vote.logged !== undefined) ballot.logged.add(digest, vote);
  }
  // The leader's logged WRITE is another one than that of its PROPOSE.
  const leaders = write(0, { cid: 7, hash });
  ballot.logged.add(digest, leaders);
  ballot.accepts.add(digest, accept);
  archive.keep(instance);
  for (let cid = 10; cid < 20; cid++) archive.keep(new Instance(cid, 7));

  const kept = archive.ballot(9, 1)!.writes.votes.filter((vote) => vote !== undefined);
  assert.deepEqual(
    kept.map(({ digest, vote }) => ({ digest, vote })),
    votes,
  );
  const newest = (member: number) => [...archive.newestOf(member, new Instance(20, 7))];
  const { member: _, ...given } = leaders;
  assert.deepEqual(newest(0), [{ type: "write", regency: 1, cid: 9, digest, ...given }]);
  assert.deepEqual(
    newest(2).map(({ type }) => type),
    ["accept", "write"],
  );
  assert.equal(newest(4)[0]!.digest[0], 2);
  assert.deepEqual(newest(5), []);
});

test("the signature of a WRITE is still there 250 instances later, and not for ever", () => {
  const archive = new VoteArchive();
  const keep = (from: number, to: number) => {
    for (let cid = from; cid <= to; cid++) {
      const instance = new Instance(cid, 4);
      instance.ballot(1).writes.add(fill(32, cid), { ...write(2), signature: fill(64, cid) });
      archive.keep(instance);
    }
  };
  keep(1, 251);
  assert.deepEqual(archive.ballot(1, 1)?.writes.votes[2]?.vote.signature, fill(64, 1));
  keep(252, 1_000);
  assert.equal(archive.ballot(1, 1), undefined);
});

test("a member cannot have two old instances unpacked in turn without end", () => {
  const archive = new VoteArchive();
  let last = 0;
  const keep = (count: number) => {
    for (let i = 0; i < count; i++) {
      const instance = new Instance(++last, 4);
      instance.ballot(1).writes.add(fill(32, 1), write(2));
      archive.keep(instance);
    }
  };
  const opened = (sender: number | undefined) =>
    Array.from({ length: 2_000 }, (_, i) => archive.open(last - 10 - (i % 2), 1, sender)).filter(Boolean);
  const unpacked = (sender: number | undefined) => new Set(opened(sender)).size;
  keep(1_000);
  assert.equal(unpacked(3), 3 * 256);
  keep(20);
  assert.equal(unpacked(3), 3 * 20);
  assert.ok(archive.open(last, 1, 3), "the newest ones are not packed");
  assert.ok(archive.open(last - 20, 1, 0), "the others are heard as before");
  assert.equal(unpacked(undefined), 2_000, "and so is what they show");
});
