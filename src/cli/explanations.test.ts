import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { LEVELS, WORDS } from "../node/trace-log.ts";
import { ALERTS, explain, LOG_LINES, markdownRows } from "./explanations.ts";
import { NOTICES } from "./notices.ts";

const root = join(import.meta.dirname, "..", "..");
const read = (file: string) => readFileSync(join(root, file), "utf8");

/** Texts of all lines that a master can log above the level debug, as they stand in the sources. */
function loggedTexts(): string[] {
  const files = readdirSync(join(root, "src"), { recursive: true, encoding: "utf8" }).filter(
    (file) => file.endsWith(".ts") && !/\.test\.ts$|testing\/|^lies\/|^cli\/demo|^console\/page/.test(file),
  );
  const texts = Object.entries(LEVELS).flatMap(([kind, level]) =>
    level === "debug" ? [] : [WORDS[kind as keyof typeof WORDS] ?? kind],
  );
  const calls = [
    /\b\w*[lL]og(?:ger)?\??\.(?:info|warn|error)\(\s*(?:details,\s*|\{[^}]*\},\s*)?(["`])(.*?)\1/gs,
    /\b(?:giveUp|endFailed)\((?:logger, )?\s*(["`])(.*?)\1/gs,
    /\bban\((["`])(.*?)\1/gs,
  ];
  for (const file of files) {
    const source = read(join("src", file));
    for (const call of calls) for (const [, , text] of source.matchAll(call)) texts.push(text!);
  }
  // Its reason is one of the texts of ban().
  return texts.filter((text) => !/^\$\{reason\}/.test(text));
}

test("every alert and line of the log is explained, and nothing that there is not", () => {
  const alerts = [...read("deploy/monitoring/kmmr-alerts.yaml").matchAll(/- alert: (\w+)/g)].map(
    ([, name]) => name!,
  );
  assert.deepEqual(ALERTS.map(({ name }) => name).sort(), alerts.sort());
  const texts = loggedTexts();
  assert.ok(texts.length > 30, "the sources were found");
  const known = [...LOG_LINES, ...NOTICES];
  const unexplained = texts.filter((text) => !known.some(({ name }) => text.startsWith(name)));
  assert.deepEqual(unexplained, [], "explain these in explanations.ts");
  const unheard = known.filter(({ name }) => !texts.some((text) => text.startsWith(name)));
  assert.deepEqual(unheard, [], "nobody logs these any more");
});

test("the operations page has the same rows", () => {
  const page = read("docs/operations.md");
  for (const explanation of [...ALERTS, ...LOG_LINES, ...NOTICES]) {
    const row = markdownRows([explanation]);
    assert.ok(page.includes(row), `docs/operations.md lacks this row:\n${row}`);
  }
});

test("a line of the log is explained as it stands there", () => {
  const line =
    '{"level":"warn","ts":"2026-01-01T00:00:00.000Z","component":"links","msg":"link down","peer":"m2"}';
  assert.equal(explain(line)?.name, "link down");
  assert.equal(explain("12:30:59.123 error replica: diverged cid=7")?.name, "diverged");
  assert.equal(explain("kmmrclockoff")?.name, "KmmrClockOff");
  assert.equal(explain("wants another leader")?.name, "wants another leader");
  assert.notEqual(explain("stopping takes too long: this process ends now")?.name, "stopping");
  assert.equal(explain("hello"), undefined);
});

test("a word that only occurs in a text is not taken for the line of that name", () => {
  for (const text of [
    "m3: connection refused",
    "it is damaged at byte 7",
    '{"msg":"decided","log":"damaged"}',
  ])
    assert.equal(explain(text), undefined, text);
  const journal =
    'Jan 01 03:00:00 cp1 kmmr[7]: {"level":"warn","reason":"connection refused","msg":"link down"}';
  assert.equal(explain(journal)?.name, "link down");
  assert.equal(explain("refused")?.name, "refused");
});

test("what shuts a kube-apiserver out is explained, also in a line of its own log", () => {
  const denied = '{"msg":"retrying of unary invoker failed","error":"desc = etcdserver: permission denied"}';
  for (const text of ["etcdserver: permission denied", denied])
    assert.match(explain(text)!.action, /user add kube-apiserver-NAME --no-password/);
  for (const text of ["database space exceeded", "etcdserver: mvcc: database space exceeded"])
    assert.match(explain(text)!.means, /the quota is used up/);
  assert.equal(explain("open /etc/kmmr/server.key: permission denied"), undefined);
});

test("a stranger does not choose by the name in its certificate what a line is taken for", () => {
  const msg = "a client was refused for its certificate";
  assert.equal(explain(JSON.stringify({ commonName: "KmmrMasterCaught", msg }))?.name, msg);
  assert.equal(explain(`12:30:59.123 warn  gateway: ${msg} commonName=KmmrMasterCaught`)?.name, msg);
});
