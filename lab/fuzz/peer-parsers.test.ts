import { test } from "node:test";
import { Prng } from "../../src/base/prng.ts";
import { fuzzFrames } from "./frames.ts";
import { fuzzObjects } from "./objects.ts";
import { fuzzPeerParsers } from "./peer-parsers.ts";
import { fuzzRulesTexts } from "./rules-texts.ts";

test("what masters send each other is refused, or has one encoding", async () => {
  await fuzzPeerParsers(new Prng(20261225), 2_000);
});

test("frames of a link are the same however the stream is cut, and none is too large", () => {
  fuzzFrames(new Prng(20261226), 2_000);
});

test("a text of write rules is refused with a line, or has one meaning", () => {
  fuzzRulesTexts(new Prng(20261226), 2_000);
});

test("an object that is taken has the name and the labels that JSON gives it", () => {
  fuzzObjects(new Prng(20261230), 20_000);
});
