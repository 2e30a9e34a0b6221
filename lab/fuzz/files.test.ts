import { test } from "node:test";
import { Prng } from "../../src/base/prng.ts";
import { fuzzFiles } from "./files.ts";

test("a damaged genesis, card, change, backup or file of age is refused, or says what was signed", () => {
  fuzzFiles(new Prng(20261229), 2_000);
});
