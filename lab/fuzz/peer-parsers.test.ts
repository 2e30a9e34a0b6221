import { test } from "node:test";
import { Prng } from "../../src/base/prng.ts";
import { fuzzPeerParsers } from "./peer-parsers.ts";

test("what masters send each other is refused, or has one encoding", () => {
  fuzzPeerParsers(new Prng(20261225), 2_000);
});
