import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";

function loadsWebSocketClient(...modules: readonly string[]): boolean {
  const program = `
    for (const module of ${JSON.stringify(modules)}) await import(module);
    console.log(process.moduleLoadList.join());`;
  return execFileSync(process.execPath, ["--input-type=module", "-e", program]).includes("undici");
}

test("nothing that a master is made of loads Node's WebSocket client", () => {
  const parts = ["../cli/node.ts", "../node/member.ts"].map((path) => import.meta.resolve(path));
  assert.equal(loadsWebSocketClient(...parts), false);
  assert.ok(loadsWebSocketClient("node:http"), "an import does no harm any more: node-http.ts can go");
});
