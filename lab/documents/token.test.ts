/** The commands that the documents print for a hardware token, at a terminal, with OpenSC's pkcs11-tool and SoftHSM as the token. */
import assert from "node:assert/strict";
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { test } from "node:test";
import { readOperatorKey } from "../../src/cli/operator-key.ts";
import { signMembers } from "../../src/cli/signing.ts";
import { KMMR } from "../../src/cli/testing/demo.ts";
import { formatChange, parseChange } from "../../src/node/change-file.ts";
import { formatGenesis, parseGenesis } from "../../src/node/genesis.ts";
import { TokenSigner } from "../../src/node/token-key.ts";
import { followViews } from "../../src/node/view-chain.ts";
import { temporaryFolder } from "../clusters/processes.ts";
import { commandsOf } from "./commands.ts";

const MODULE = "/usr/lib/softhsm/libsofthsm2.so";
const PIN = "123456";
/** A command that waits for ever would outlive its test, and keep the whole run from ending. */
const COMMAND_TIMEOUT_MS = 60_000;
const tool = spawnSync("sh", ["-c", "command -v script >/dev/null && command -v pkcs11-tool"], {
  encoding: "utf8",
}).stdout.trim();
const skip = (tool === "" || !existsSync(MODULE)) && "needs Debian's opensc and softhsm2";

/** A folder with a new token. Gives what runs a command there, with somebody at the terminal who types the PIN. */
function newToken() {
  const folder = temporaryFolder();
  const file = (name: string) => join(folder, name);
  mkdirSync(file("tokens"));
  writeFileSync(file("softhsm.conf"), `directories.tokendir = ${file("tokens")}\n`);
  const programs = { "pkcs11-tool": `${tool} --module ${MODULE}`, kmmr: `'${process.execPath}' '${KMMR}'` };
  for (const [name, command] of Object.entries(programs))
    writeFileSync(file(name), `#!/bin/sh\nexec ${command} "$@"\n`, { mode: 0o700 });
  const PATH = `${folder}${delimiter}${process.env.PATH}`;
  const env = { ...process.env, PATH, SHELL: "/bin/sh", SOFTHSM2_CONF: file("softhsm.conf") };
  const pins = ["--pin", PIN, "--so-pin", PIN];
  execFileSync("softhsm2-util", ["--init-token", "--free", "--label", "kmmr", ...pins], { env });
  const run = async (command: string) => {
    const terminal = spawn("script", ["-qec", command, "/dev/null"], {
      cwd: folder,
      env,
      timeout: COMMAND_TIMEOUT_MS,
      killSignal: "SIGKILL",
    });
    let said = "";
    terminal.stdout.on("data", (chunk: Buffer) => {
      said += chunk.toString();
    });
    terminal.stdin.on("error", () => {});
    // Again and again: what is typed while the question is being put is shown, and thrown away.
    const typing = setInterval(() => /PIN: (\d+\r\n)*$/.test(said) && terminal.stdin.write(`${PIN}\n`), 50);
    const [code] = await once(terminal, "close");
    clearInterval(typing);
    assert.equal(code, 0, `${command}\n${said}`);
  };
  return { file, run };
}

function printedIn(document: string): string[] {
  const text = readFileSync(join(import.meta.dirname, "../../docs", document), "utf8");
  return commandsOf(document, text)
    .map((command) => command.text)
    .filter((command) => command.includes("pkcs11-tool "));
}

test("an operator's key is made in a token, and signs a change of ten masters", { skip }, async () => {
  const { file, run } = newToken();
  for (const command of printedIn("configuration.md")) await run(command);
  // It is written only after a signature was good.
  const publicKey = new TokenSigner(readFileSync(file("token.json"), "utf8")).publicKey;
  await run("kmmr init --masters a,b,c,d,e,f,g,h,i,j --out cluster");
  const made = parseGenesis(readFileSync(file("cluster/operator/genesis.json"), "utf8"));
  // Both have to sign: the first one has handed the file on.
  const first = readOperatorKey("", file("cluster/operator/operator.key"));
  const genesis = { ...made, operators: { needed: 2, publicKeys: [first.publicKey, publicKey] } };
  writeFileSync(file("cluster/operator/genesis.json"), formatGenesis(genesis));
  const current = followViews(genesis, []);
  const begun = signMembers(first, genesis, current, current.members.slice(1), undefined);
  assert.ok(begun.change.length > 1024, "pkcs11-tool hands no more to a token in one piece");
  writeFileSync(file("members.change"), formatChange(begun, "", []));
  await run("kmmr party sign members.change --operator-key token.json");
  const { signed } = parseChange(readFileSync(file("members.change"), "utf8"), genesis);
  assert.equal(followViews(genesis, [signed]).members.length, 9);
});

test("the authority of certificates moves into a token", { skip }, async () => {
  const { file, run } = newToken();
  await run("kmmr init --masters a,b,c,d --out cluster");
  for (const command of printedIn("operations.md")) await run(command);
  await run("kmmr certificates renew && kmmr certificates retire");
  assert.doesNotMatch(readFileSync(file("cluster/ca/ca.key"), "utf8"), /PRIVATE/);
  await run("openssl verify -CAfile cluster/admin/ca.crt cluster/a/server.crt");
});
