import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { withFilesLeft } from "./few-files.fixture.ts";
import { clientConnectionsMax } from "./open-files.ts";

const CONFIG = `
name: m1
dataDir: data
genesisFile: genesis.json
identityKeyFile: identity.key
client: { listen: "http://127.0.0.1:2379" }
peer: { listen: "127.0.0.1:2380", certFile: peer.crt, keyFile: peer.key }
`;

test("clients get what the system's limit leaves beside the reserve", () => {
  assert.equal(clientConnectionsMax(1_048_576), 1_048_192);
  assert.equal(clientConnectionsMax(256), 128);
  const program = `
    import { parseConfig } from "./src/node/config.ts";
    import { gatewayLimitsOf } from "./src/node/gateway-limits.ts";
    const config = parseConfig(${JSON.stringify(CONFIG)}, "kmmr.yaml");
    console.log(gatewayLimitsOf(config).connectionsMax);`;
  const shell = 'ulimit -n 1024 && exec "$0" --input-type=module-typescript -e "$1"';
  const cwd = fileURLToPath(new URL("../..", import.meta.url));
  const printed = execFileSync("sh", ["-c", shell, process.execPath, program], { cwd, encoding: "utf8" });
  assert.equal(printed, "640\n");
});

test("passwords work again after the first one came where no file was left", async () => {
  const passwords = new URL("../gateway/auth/passwords.ts", import.meta.url);
  const hash = 'new loaded.Passwords(4).hash({}, "secret")';
  for (const count of [0, 1]) {
    const said = await withFilesLeft(count, passwords, `${hash}.catch(freeFiles).then(() => ${hash})`);
    assert.match(said, /^"\$2b\$04\$/);
  }
});
