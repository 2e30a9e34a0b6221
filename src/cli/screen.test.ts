import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { test } from "node:test";
import { freePorts } from "./free-ports.ts";
import { AT_A_TERMINAL, KMMR } from "./testing/demo.ts";

test("status --watch draws in the same place of a terminal, and stays where nobody answers", async (context) => {
  const [port] = await freePorts(1);
  const watch = spawn(process.execPath, [KMMR, "status", "--watch", "-e", `http://127.0.0.1:${port}`], {
    env: { ...process.env, ...AT_A_TERMINAL },
  });
  context.after(() => watch.kill());
  let screens: string[] = [];
  let text = "";
  for await (const part of watch.stdout) {
    text += part;
    screens = text.split("\x1b[H\x1b[J").slice(1);
    if (screens.length > 1 || screens.length === 0) break;
  }
  assert.ok(screens.length > 1, text);
  assert.match(screens[0]!, /none of the given endpoints answered/);
});
