/**
 * Damaged files that come from other people: a genesis, cards, changes to sign, backups, and what age has encrypted. Each is refused
 * with its own kind of error, or says nothing that was not signed or sealed.
 */
import assert from "node:assert/strict";
import { toHex } from "../../src/base/bytes.ts";
import type { Prng } from "../../src/base/prng.ts";
import { CommandError } from "../../src/cli/exit-code.ts";
import { readChange } from "../../src/cli/read-change.ts";
import type { BoltSource } from "../../src/gateway/snapshot/bolt-reader.ts";
import { AgeError, AgeWriter, openAge, parseRecipient, parseSecretKeys } from "../../src/node/backup/age.ts";
import { BackupFileError, encodeProof } from "../../src/node/backup/backup-file.ts";
import { openBackup } from "../../src/node/backup/open-backup.ts";
import { formatCard, genesisOf, parseCard } from "../../src/node/cards.ts";
import { formatChange, parseChange, parseView } from "../../src/node/change-file.ts";
import { NodeHasher } from "../../src/node/crypto.ts";
import { formatGenesis, GenesisError, parseGenesis, toMembership } from "../../src/node/genesis.ts";
import { damaged } from "./damage.ts";
import * as sample from "./sample-files.ts";

/** Most of these inputs cost signatures, or a parser of YAML: each kind gets one for so many rounds. */
const ROUNDS_PER_INPUT = 50;
const VALUES = [null, true, 0, -1, 1.5, 2 ** 53, "", "0", "\ud800", "00".repeat(32), [], [[]], {}];

interface Trial {
  readonly draw: (prng: Prng) => Buffer;
  readonly read: (input: Buffer) => void;
  readonly refusals: readonly (new (...args: never[]) => Error)[];
}

/** Damage to bytes mostly leaves no JSON: this changes one value in it, or leaves it out. */
function withOtherValue(prng: Prng, value: unknown): unknown {
  if (typeof value === "string" && prng.chance(0.7)) return damaged(prng, Buffer.from(value)).toString();
  if (typeof value !== "object" || value === null || prng.chance(0.1))
    return prng.pick([undefined, ...VALUES]);
  const key = prng.pick([...Object.keys(value), "0"]);
  const copy = structuredClone(value) as Record<string, unknown>;
  copy[key] = withOtherValue(prng, copy[key]);
  return copy;
}

function damagedJson(prng: Prng, text: string): Buffer {
  if (prng.chance(0.4)) return damaged(prng, Buffer.from(text));
  return Buffer.from(JSON.stringify(withOtherValue(prng, JSON.parse(text))) ?? "");
}

const damagedBytes = (prng: Prng, bytes: Uint8Array): Buffer => damaged(prng, Buffer.from(bytes));

function sourceOf(bytes: Buffer): BoltSource {
  return { sizeBytes: bytes.length, read: (at, sizeBytes) => bytes.subarray(at, at + sizeBytes) };
}

const genesis: Trial = {
  draw: (prng) => damagedJson(prng, sample.PROOF.genesis),
  read(input) {
    const read = parseGenesis(input.toString());
    assert.equal(formatGenesis(parseGenesis(formatGenesis(read))), formatGenesis(read));
    toMembership(read, new NodeHasher());
  },
  refusals: [GenesisError],
};

const card: Trial = {
  draw: (prng) => damagedJson(prng, formatCard(sample.CARDS[0]!)),
  read(input) {
    const read = parseCard(input.toString());
    assert.deepEqual(parseCard(formatCard(read)), read);
    genesisOf(sample.CARDS.with(0, read), {});
  },
  refusals: [GenesisError],
};

const changeFile: Trial = {
  draw: (prng) => damagedJson(prng, formatChange(sample.signed(prng.pick(sample.CHANGES)), "", sample.VIEWS)),
  read(input) {
    const { change } = parseChange(input.toString(), sample.GENESIS).signed;
    assert.ok(sample.CHANGES.map(toHex).includes(toHex(change)), "nobody has signed it");
  },
  refusals: [GenesisError],
};

/** One operator may sign anything, and hand it to the next, who has it shown. */
const signedChange: Trial = {
  draw(prng) {
    const change = damagedBytes(prng, prng.pick(sample.CHANGES));
    return Buffer.from(formatChange(sample.signed(change), "", sample.VIEWS));
  },
  read(input) {
    const { signed, current } = parseChange(input.toString(), sample.GENESIS, true);
    readChange(signed.change, current);
    parseView(input.toString(), sample.GENESIS);
  },
  refusals: [GenesisError, CommandError],
};

/** A part of the proof that changes its length leaves the others readable only where all is encoded anew. */
function damagedBackup(prng: Prng): Buffer {
  const { PROOF, BODY } = sample;
  const view = PROOF.views[0]!;
  const part = prng.pick([
    () => ({ genesis: damagedJson(prng, PROOF.genesis).toString() }),
    () => ({ views: [{ ...view, change: damagedBytes(prng, view.change) }] }),
    () => ({ views: [{ ...view, signature: damagedBytes(prng, view.signature) }] }),
    () => ({ certificate: damagedBytes(prng, PROOF.certificate) }),
    () => ({ misc: damagedBytes(prng, PROOF.misc) }),
  ]);
  if (prng.chance(0.5)) return damaged(prng, sample.BACKUP);
  return Buffer.concat([BODY, encodeProof({ ...PROOF, ...part() }, BODY.length)]);
}

function backup(trusted: typeof sample.GENESIS | undefined): Trial {
  return {
    draw: damagedBackup,
    read(input) {
      const file = openBackup(sourceOf(input), { genesis: trusted });
      if (file === undefined) return;
      assert.equal(toHex(file.proof.misc), toHex(sample.PROOF.misc));
      const chunks = file.proof.chunks.map((chunk) => file.read(chunk));
      assert.deepEqual(chunks, sample.CHUNKS);
    },
    refusals: [BackupFileError],
  };
}

/** What it encrypts with is drawn anew in each process: a fault is repeated from its bytes, not from its seed. */
const ageWriter = new AgeWriter([parseRecipient(sample.AGE_RECIPIENT)]);
const AGE_CONTENT = Buffer.from("what was sealed");
const AGE_FILE = Buffer.concat([ageWriter.head, ...ageWriter.add(AGE_CONTENT), ageWriter.end()]);
const SECRET_KEYS = parseSecretKeys(sample.AGE_SECRET);

const ageFile: Trial = {
  draw(prng) {
    if (prng.chance(0.7)) return damaged(prng, AGE_FILE);
    // Keys at the ends of their range, which damage to base64 never makes.
    const share = Buffer.alloc(32, prng.pick([0, 0xff])).fill(prng.below(2), 0, 1);
    const text = AGE_FILE.toString("latin1").replace(/(?<=X25519 ).*/, share.toString("base64").slice(0, -1));
    return Buffer.from(text, "latin1");
  },
  read(input) {
    const content = openAge(sourceOf(input), SECRET_KEYS);
    const read = content.read(0, AGE_CONTENT.length + 1);
    // Cut off before its first byte it has nothing to read, and so is no backup.
    if (read.length > 0) assert.deepEqual(read, AGE_CONTENT);
  },
  refusals: [AgeError],
};

function ageKey(text: string, parse: (text: string) => unknown): Trial {
  return {
    draw: (prng) => damaged(prng, Buffer.from(text)),
    read: (input) => assert.deepEqual(parse(input.toString()), parse(text)),
    refusals: [AgeError],
  };
}

const TRIALS: Readonly<Record<string, Trial>> = {
  genesis,
  card,
  "change file": changeFile,
  "signed change": signedChange,
  backup: backup(undefined),
  "backup of a known cluster": backup(sample.GENESIS),
  "encrypted file": ageFile,
  "public key of age": ageKey(sample.AGE_RECIPIENT, parseRecipient),
  "secret key of age": ageKey(`# a comment\n${sample.AGE_SECRET}\n`, parseSecretKeys),
};

/** Gives each reader its share of so many rounds, and returns the number of inputs. Throws with the input at the first fault. */
export function fuzzFiles(prng: Prng, rounds: number): number {
  const count = Math.ceil(rounds / ROUNDS_PER_INPUT);
  for (const [name, { draw, read, refusals }] of Object.entries(TRIALS)) {
    for (let round = 0; round < count; round++) {
      const input = draw(prng);
      try {
        read(input);
      } catch (error) {
        if (refusals.some((refusal) => error instanceof refusal)) continue;
        throw new Error(`${name} of ${toHex(input)}`, { cause: error });
      }
    }
  }
  return count * Object.keys(TRIALS).length;
}
