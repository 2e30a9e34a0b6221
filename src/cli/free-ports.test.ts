import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:net";
import { test } from "node:test";
import { freePort, freePorts, isFreePort } from "./free-ports.ts";

/** Chance alone would give two processes about nine in common. */
const COUNT = 400;

test("no port is given twice, nor to another process while nobody listens there", async () => {
  const own = await freePorts(COUNT);
  const module = new URL("./free-ports.ts", import.meta.url);
  const script = `import("${module}").then((m) => m.freePorts(${COUNT})).then((all) => console.log(all.join()))`;
  const others = execFileSync(process.execPath, ["-e", script], { encoding: "utf8" }).split(",").map(Number);
  assert.equal(new Set([...own, ...others]).size, 2 * COUNT);
});

test("a port is free until somebody listens there", async (context) => {
  const port = await freePort();
  assert.equal(await isFreePort(port), true);
  const server = createServer().listen(port, "127.0.0.1");
  context.after(() => server.close());
  await once(server, "listening");
  assert.equal(await isFreePort(port), false);
});
