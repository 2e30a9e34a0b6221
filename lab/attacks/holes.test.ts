import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { BORNE_SCHEMES } from "../simulator/schemes/catalogue.ts";
import { BEHAVIOUR_ATTACKS } from "./behaviours.ts";
import { ATTACKS } from "./catalogue.ts";
import { KNOWN } from "./known.ts";

const read = (file: string) => readFileSync(join(import.meta.dirname, "..", "..", file), "utf8");

const page = read("docs/holes.md");
const rows = [...page.matchAll(/^\| (\w+ \| .+) \|$/gm)].map(([, cells]) => cells!.split(" | "));

test("each hole of the first list names its attacks on a real cluster, or why there is none", () => {
  const attacks = new Set(ATTACKS.map(({ name }) => `attack \`${name}\``));
  const first = rows.filter(([hole]) => /^[AFC]/.test(hole!));
  assert.ok(page.includes(`the first ${first.length} `), `there are ${first.length} of them`);
  for (const [hole, , , tried = ""] of first) {
    if (/^none: \w+ \w+/.test(tried)) continue;
    for (const one of tried.split("; ")) assert.ok(attacks.has(one), `${hole}: "${one}" is no attack`);
  }
});

test("each guard that docs/holes.md names exists", () => {
  assert.ok(
    page.includes(`these ${rows.length.toLocaleString("en")} holes`),
    `there are ${rows.length} rows`,
  );
  // One whose harm is excused fails nothing, and so guards nothing.
  const runs = new Set([
    ...BORNE_SCHEMES.map((name) => `siege \`${name}\``),
    ...ATTACKS.filter(({ name }) => !(name in KNOWN)).map(({ name }) => `attack \`${name}\``),
  ]);
  for (const [hole, , guards] of rows) {
    for (const guard of guards!.split("; ").filter((each) => !runs.has(each))) {
      const [, file, title] = /^`(.+)`: "(.+)"$/.exec(guard) ?? [];
      const titles =
        file === undefined
          ? []
          : read(file.startsWith("lab/") ? file : `src/${file}`).match(/^ *(test|it)\(\s*.*/gm);
      assert.ok(
        titles?.some((line) => line.includes(title!)),
        `${hole}: ${guard} is gone; name what guards it now in docs/holes.md`,
      );
    }
  }
});

test("each attack has been measured on real processes, and was borne or is known", () => {
  const lines = read("docs/attacks.md").split("\n");
  for (const { name } of [...ATTACKS, ...BEHAVIOUR_ATTACKS]) {
    const row = lines.find((line) => line.includes(`(\`${name}\`) | KmMR |`));
    assert.ok(row !== undefined, `no row: npm run attacks -- --write ${name}`);
    const harm = row.split("|").at(-3)!.trim();
    assert.ok(harm === "" || name in KNOWN, `${name}: ${harm}; mend it, or name it in known.ts`);
  }
});
