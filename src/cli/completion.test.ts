import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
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

const without = (shell: string) => spawnSync(shell, ["--version"]).error !== undefined && `no ${shell} here`;

/** A line as it is typed, and all that may come of its last word. */
const TYPED: readonly (readonly [line: string, words: string])[] = [
  ["kmmr back", "backup"],
  ["kmmr backup ver", "verify"],
  ["kmmr backup verify --id", "--identity"],
  ["kmmr status --output j", "json"],
  ["kmmr status --endpoints x --wa", "--watch"],
];

/** zsh completes at a terminal only: each line is typed into one with a tab, and run by a kmmr that says its last word. */
const TYPE_INTO_ZSH = `zmodload zsh/zpty
export SCRIPT=$SCRIPT'kmmr() { echo "<<$@[-1]>>" }'
zpty shell zsh -f -i
zpty -w shell 'autoload -U compinit && compinit -u -D; eval "$SCRIPT"'
for line in "$@"; do
  zpty -w shell "$line"$'\\t'
  zpty -r shell said '*<<*>>*'
  echo "\${\${said##*<<}%%>>*}"
done
zpty -d shell`;

test("zsh completes the same", { skip: without("zsh") }, async () => {
  const { stdout: SCRIPT } = await kmmr("completion", "zsh");
  const said = execFileSync("zsh", ["-f", "-c", TYPE_INTO_ZSH, "zsh", ...TYPED.map(([line]) => line)], {
    encoding: "utf8",
    env: { ...process.env, SCRIPT, TERM: "dumb" },
    timeout: 60_000,
  });
  assert.equal(said, TYPED.map(([, words]) => `${words}\n`).join(""));
});

test("fish completes the same", { skip: without("fish") }, async () => {
  const { stdout: script } = await kmmr("completion", "fish");
  const asks = TYPED.map(([line]) => `complete -C '${line}'\n`).join("");
  const input = `function kmmr; end\n${script}${asks}`;
  const said = execFileSync("fish", ["--no-config", "-c", input], { encoding: "utf8", timeout: 60_000 });
  assert.equal(said.replace(/\t.*/g, ""), TYPED.map(([, words]) => `${words}\n`).join(""));
});

test("the manual page has every command with its examples", async () => {
  const program = await createProgram();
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
