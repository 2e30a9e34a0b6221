import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import type { Command } from "commander";
import { manualPage } from "./completion.ts";
import { createProgram } from "./program.ts";
import { kmmr } from "./testing/demo.ts";

test("bash completes commands, those below them, options and their values", async () => {
  const { stdout: script } = await kmmr("completion", "bash");
  const complete = (...words: string[]) => {
    const quoted = words.map((word) => `'${word}'`).join(" ");
    const ask = `COMP_WORDS=(${quoted}); COMP_CWORD=${words.length - 1}; _kmmr; echo "\${COMPREPLY[*]}"`;
    return execFileSync("bash", ["-c", `${script}\n${ask}`], { encoding: "utf8" }).trim();
  };
  assert.equal(complete("kmmr", "back"), "backup");
  assert.equal(complete("kmmr", "backup", "ver"), "verify");
  assert.equal(complete("kmmr", "backup", "verify", "--id"), "--identity");
  assert.equal(complete("kmmr", "status", "--output", ""), "table json");
  assert.equal(complete("kmmr", "status", "--endpoints", "x", "--wa"), "--watch");
  assert.equal(complete("kmmr", "status", "--endpoints", "x", "--id"), "");
});

test("the manual page has every command with its examples", async () => {
  const program = createProgram();
  const page = manualPage(program, "1.2.3");
  const check = (command: Command, path: string): void => {
    for (const child of command.commands) {
      const name = `${path} ${child.name()}`;
      assert.ok(page.includes(`.SS ${name.replace(/-/g, "\\-")}\n`), name);
      check(child, name);
    }
  };
  check(program, "kmmr");
  assert.match(page, /Examples:\n {2}kmmr backup key backup\.key\n/);
  assert.doesNotMatch(page, /\n\.(?!TH|SH|SS|nf|fi)/);
});
