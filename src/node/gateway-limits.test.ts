import assert from "node:assert/strict";
import test from "node:test";
import { KV, startGateway } from "../gateway/testing/fixture.ts";
import { create } from "../gateway/testing/watching.ts";
import { parseConfig } from "./config.ts";
import { gatewayLimitsOf } from "./gateway-limits.ts";

const CONFIG = `
name: m1
dataDir: data
genesisFile: genesis.json
identityKeyFile: identity.key
client: { listen: "http://127.0.0.1:2379" }
peer: { listen: "127.0.0.1:2380", certFile: peer.crt, keyFile: peer.key }
`;

test("the config says how many calls a connection may have open, and a metric that it has them", async (context) => {
  const config = parseConfig(`${CONFIG}\nlimits: { maxConcurrentStreams: 3 }`, "kmmr.yaml");
  const { client, gateway } = await startGateway(context, { limits: gatewayLimitsOf(config) });
  const filled = () => gateway.registry.getSingleMetricAsString("kmmr_gateway_connections_filled_total");
  for (const key of ["a", "b"]) await create(client, { key }).next();
  assert.match(await filled(), / 0$/);
  await client.unary(`${KV}/Range`, { key: "a" });
  assert.match(await filled(), / 1$/);
});
