import assert from "node:assert/strict";
import { test } from "node:test";
import type { Succession } from "../replica/succession.ts";
import type { Genesis } from "./genesis.ts";
import { Roster } from "./roster.ts";

const memberOf = (number: number, digits = `${number}`) => ({
  number,
  peerHost: "host",
  tlsKeyFingerprint: digits.repeat(64),
});

test("an announced master with another one's link key, or with none, is no peer: links would refuse them all", () => {
  const genesis = { members: [0, 1, 2, 3].map((number) => memberOf(number)) } as unknown as Genesis;
  const announcedMembers = [
    memberOf(4, "0"),
    memberOf(5, "3"),
    memberOf(6, "x"),
    memberOf(7),
    { ...memberOf(8), peerHost: "host\0" },
    memberOf(1, "9"),
  ];
  const peers = new Roster(genesis, { announcedMembers } as unknown as Succession).peersOf(0);
  assert.deepEqual(
    peers.map(({ index, tlsKeyFingerprint }) => `${index}${tlsKeyFingerprint[0]}`),
    ["11", "22", "33", "77"],
  );
});
