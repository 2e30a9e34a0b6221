/** Quick checks of every command that the documents print; `npm run documents` runs them all. */
import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { createProgram } from "../../src/cli/program.ts";
import { commandsOf, type PrintedCommand, problemOf } from "./commands.ts";

const root = join(import.meta.dirname, "..", "..");
const documents = [
  ...readdirSync(root).filter((name) => name.endsWith(".md")),
  ...readdirSync(join(root, "docs")).flatMap((name) => (name.endsWith(".md") ? [`docs/${name}`] : [])),
];
const commands = documents.flatMap((file) => commandsOf(file, readFileSync(join(root, file), "utf8")));
const { scripts } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as {
  scripts: Record<string, string>;
};

function at({ file, line, text }: PrintedCommand): string {
  return `${file}:${line}: ${text}`;
}

test("commands are found in blocks and in the text", () => {
  const text =
    "Try `npm run\nx -- --y`, or `kmmr`:\n```sh\nA=1 npm test  # all\nnpm ci && git diff\ngit \\\n  log\nls\n```\n";
  assert.deepEqual(
    commandsOf("a.md", text).map(({ line, text: command }) => [line, command]),
    [
      [1, "npm run x -- --y"],
      [4, "A=1 npm test"],
      [5, "npm ci"],
      [5, "git diff"],
      [6, "git log"],
      [8, "ls"],
    ],
  );
  assert.ok(commands.length > 40, `${commands.length} found`);
});

test("every printed command names scripts and files that are there", () => {
  const problems = commands.flatMap((command) => {
    const problem = problemOf(command, scripts, (path) => existsSync(join(root, path)));
    return problem === undefined ? [] : [`${at(command)}: ${problem}`];
  });
  assert.deepEqual(problems, []);
});

test("every printed option of kmmr is one", async () => {
  const kmmr = await createProgram();
  for (const command of commands) {
    // What stands in quotes is for another program.
    const words = command.text
      .split(" | ", 1)[0]!
      .replace(/"[^"]*"/g, "TEXT")
      .split(" ");
    if (words.shift()?.replace("bin/kmmr.js", "kmmr") !== "kmmr") continue;
    let program = kmmr;
    for (const word of words) {
      program = program.commands.find((candidate) => candidate.name() === word) ?? program;
      const isOption = program.options.some(({ long, short }) => long === word || short === word);
      if (word.startsWith("-")) assert.ok(isOption, `${at(command)}: ${word}`);
    }
    assert.notEqual(program.name(), "kmmr", at(command));
  }
});
