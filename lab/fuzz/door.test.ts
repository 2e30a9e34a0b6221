/** The short form of `npm run fuzz`. */
import assert from "node:assert/strict";
import test from "node:test";
import { Prng } from "../../src/base/prng.ts";
import { KV, startGateway } from "../../src/gateway/testing/fixture.ts";
import { fuzzConnection, fuzzParsers } from "./door.ts";
import { fuzzTexts } from "./door-texts.ts";

test("damaged messages are refused by every parser, with an error of its own", () => {
  fuzzParsers(new Prng(20261217), 2_000);
});

test("so are damaged JSON, frames of WebSockets and tokens, however they are cut", () => {
  fuzzTexts(new Prng(20261225), 2_000);
});

test("damaged conversations end their connection at most, and leave nothing", async (context) => {
  const faults: unknown[] = [];
  const logger = { warn() {}, error: (details: object) => void faults.push(details) };
  const { port, client, gateway } = await startGateway(context, { logger });
  const prng = new Prng(20261217);
  for (let round = 0; round < 20; round++) {
    await Promise.all(Array.from({ length: 10 }, () => fuzzConnection(prng, port)));
  }
  assert.deepEqual(faults, []);
  await client.unary(`${KV}/Put`, { key: "z" });
  const memory = async (): Promise<number> => {
    const text = await gateway.registry.getSingleMetricAsString("kmmr_gateway_client_memory_bytes");
    return Number(/bytes (-?\d+)$/.exec(text)![1]);
  };
  // One connection is left, the honest client's.
  while ((await memory()) > 100_000) await new Promise((resolve) => setTimeout(resolve, 10));
  client.close();
  while ((await memory()) !== 0) await new Promise((resolve) => setTimeout(resolve, 10));
});
