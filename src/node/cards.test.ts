import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { RESCUE_RULES } from "../replica/view-rules.ts";
import { type Card, checkOwnCards, formatCard, genesisOf, parseCard, writePartyMaster } from "./cards.ts";
import { beginningOf, formatGenesis, GenesisError } from "./genesis.ts";

function cardOf(number: number): Card {
  return {
    name: `cp${number}`,
    id: BigInt(number),
    publicKey: new Uint8Array(32).fill(number),
    peerHost: `10.0.0.${number}`,
    peerPort: 2380,
    tlsKeyFingerprint: number.toString(16).padStart(64, "0"),
    clientUrls: ["https://127.0.0.1:2379"],
    operatorPublicKey: new Uint8Array(32).fill(100 + number),
  };
}

const cards = [1, 2, 3, 4].map(cardOf);

test("the same cards make the same genesis in any order, and whatever differs makes another cluster", () => {
  const genesis = genesisOf(cards, {});
  assert.deepEqual(genesis.operators.needed, 3);
  assert.ok(beginningOf(genesis).rules! >= RESCUE_RULES);
  assert.equal(formatGenesis(genesisOf(cards.toReversed(), {})), formatGenesis(genesis));
  const moved = cards.with(2, { ...cards[2]!, peerHost: "10.0.0.33" });
  const others = [
    genesisOf(moved, {}),
    genesisOf(cards, { needed: 2 }),
    genesisOf(cards, { quotaBytes: 1 << 30 }),
  ];
  assert.equal(new Set([genesis, ...others].map(({ clusterId }) => clusterId)).size, 4);
});

test("the master that is named leads first", () => {
  const namesOf = (first: string) => genesisOf(cards, { first }).members.map(({ name }) => name);
  assert.deepEqual(namesOf("cp3"), ["cp3", "cp1", "cp2", "cp4"]);
  assert.throws(() => namesOf("cp9"), /no card is of a master "cp9"/);
});

test("a party finds out that its card was changed, and that another card poses as one of its own", async (context) => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-cards-"));
  context.after(() => rmSync(folder, { recursive: true }));
  const hosts = { host: "127.0.0.1", listenHost: "127.0.0.1", clientListenHost: "127.0.0.1" };
  const master = { name: "own", ...hosts, peerPort: 2380, clientPort: 2379, dataDir: "data" };
  const own = await writePartyMaster(folder, master, { clientTls: false });
  checkOwnCards(folder, [own, ...cards]);
  assert.throws(() => checkOwnCards(folder, cards), /your own is missing/);
  assert.throws(() => checkOwnCards(folder, [{ ...own, party: "east" }]), /not as you made it/);
  const { operatorPublicKey } = own;
  assert.throws(
    () => checkOwnCards(folder, [own, { ...cards[0]!, operatorPublicKey }]),
    /names your operator's key/,
  );
  // Also where the changed one was copied over it.
  const changed = { ...own, operatorPublicKey: cards[0]!.operatorPublicKey };
  writeFileSync(join(folder, "own.card"), formatCard(changed));
  assert.throws(() => checkOwnCards(folder, [changed]), /not as you made it/);
});

test("a party with two masters signs once", () => {
  const [first, second, ...rest] = cards;
  const sameParty = { ...second!, operatorPublicKey: first!.operatorPublicKey };
  const both = [first!, { ...sameParty, party: "cp1" }];
  assert.equal(genesisOf([...both, ...rest], {}).operators.publicKeys.length, 3);
  assert.throws(() => genesisOf([first!, sameParty, ...rest], {}), /and so are one party/);
  const named = [first!, second!].map((card) => ({ ...card, party: "west" }));
  assert.throws(() => genesisOf([...named, ...rest], {}), /different keys call themselves west/);
});

test("cards come back as they were written, and what makes no cluster is refused", () => {
  assert.deepEqual(parseCard(formatCard(cards[0]!)), cards[0]);
  assert.throws(() => parseCard("{"), GenesisError);
  assert.throws(
    () => parseCard(formatCard(cards[0]!).replace("2380", "0")),
    /^GenesisError: peerPort: must be/,
  );
  for (const odd of [
    { peerHost: "10.0.0.1\0" },
    { clientUrls: new Array(17).fill("https://a:1") },
    { clientUrls: ["https://\u0100:1"] },
  ])
    assert.throws(() => parseCard(formatCard({ ...cards[0]!, ...odd })), GenesisError);
  assert.throws(() => genesisOf(cards.slice(1), {}), /3 members tolerate no Byzantine one/);
  assert.throws(() => genesisOf([...cards, cards[0]!], {}), /two members have the same name/);
  assert.throws(() => genesisOf(cards, { needed: 5 }), /5 operators shall sign, and the cards name 4/);
  const [first, ...others] = cards;
  const taken = { ...first!, peerHost: others[0]!.peerHost };
  assert.throws(() => genesisOf([taken, ...others], {}), /cp1 and cp2 have the same peer address/);
});
