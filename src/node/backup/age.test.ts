import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";
import { AgeError, AgeWriter, newAgeKey, openAge, parseRecipient, parseSecretKeys } from "./age.ts";

const sourceOf = (bytes: Buffer) => ({
  sizeBytes: bytes.length,
  read: (at: number, size: number) => bytes.subarray(at, at + size),
});

function encrypted(content: Buffer, ...recipients: string[]): Buffer {
  const writer = new AgeWriter(recipients.map(parseRecipient));
  const parts = [...writer.add(content.subarray(0, 1000)), ...writer.add(content.subarray(1000))];
  return Buffer.concat([writer.head, ...parts, writer.end()]);
}

test("each recipient reads any part of the file, and nobody else reads anything", () => {
  const [first, second, other] = [newAgeKey(), newAgeKey(), newAgeKey()];
  for (const sizeBytes of [0, 1, 65_536, 65_537, 200_000]) {
    const content = randomBytes(sizeBytes);
    const file = sourceOf(encrypted(content, first.recipient, second.recipient));
    for (const { secret } of [first, second]) {
      const source = openAge(file, parseSecretKeys(`# public key: ...\n${secret}\n`));
      assert.equal(source.sizeBytes, sizeBytes);
      assert.deepEqual(source.read(0, sizeBytes), content);
      assert.deepEqual(source.read(65_000, 1000), content.subarray(65_000, 66_000));
    }
    assert.throws(() => openAge(file, parseSecretKeys(other.secret)), /encrypted to another key/);
  }
});

test("what was changed or cut off is not read", () => {
  const { secret, recipient } = newAgeKey();
  const keys = parseSecretKeys(secret);
  const file = encrypted(randomBytes(150_000), recipient);
  const reads = (bytes: Buffer) => () => {
    const source = openAge(sourceOf(bytes), keys);
    source.read(0, source.sizeBytes);
  };
  for (const at of [file.length - 1, file.length - 100_000]) {
    assert.throws(reads(Buffer.from(file.with(at, file[at]! ^ 1))), AgeError);
  }
  // Also where a chunk ends.
  for (const cut of [1, 150_000 - 131_072 + 16]) assert.throws(reads(file.subarray(0, -cut)), AgeError);
  const more = Buffer.from(file.toString("latin1").replace("\n---", "\n-> other\n---"), "latin1");
  assert.throws(reads(more), /first lines were changed/);
  assert.throws(() => parseRecipient(recipient.replace(/.$/, "b")), AgeError);
  assert.throws(() => parseSecretKeys(recipient), /no secret key/);
});

test("a file that age 1.3.1 has written is read", () => {
  const keys = parseSecretKeys("AGE-SECRET-KEY-1PMRAHC86SFS2SMACKESG3WSA9LTHXK4GU3TRCD9Q25NM6H858MMQVXRFGT");
  const file = Buffer.from(
    "YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBBVWtuWmdQV24zcUdGTWlrVEh0KzVWSHdTcExnMVJhVk9ybUlJdnJOdno0ClNnSUorL2ZrWTd3QUcrbWtpcUxrcFo2ZDZ1ZGVVQUNJd1ZXTTlJQmgzSGsKLS0tIHZKWHZ4WHhmUEM2RHVJSklJdWdqakczTTFzL1RqUk9ianF5Y1JPL2c2WnMK6SzU9UexYebvMBkMmNeLvq0BfAI1LFz95JxBdfyCT2BCYWdC5B5ty94hVs9rggg=",
    "base64",
  );
  assert.equal(openAge(sourceOf(file), keys).read(0, 100).toString(), "written by age\n");
});

test("a key of small order in the first lines is refused like other damage", () => {
  const { secret, recipient } = newAgeKey();
  const text = encrypted(randomBytes(10), recipient).toString("latin1");
  const file = Buffer.from(text.replace(/(?<=X25519 ).*/, "A".repeat(43)), "latin1");
  assert.throws(() => openAge(sourceOf(file), parseSecretKeys(secret)), AgeError);
});
