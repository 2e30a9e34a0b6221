/** A cluster that four parties run: each has its own folder, and none has the keys of another. */
import assert from "node:assert/strict";
import {
  copyFileSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { writePartyMaster } from "../node/cards.ts";
import { freePorts } from "./free-ports.ts";
import { becomeHealthy, kmmr, TestMasters } from "./testing/masters.ts";

test("four parties make a cluster from their cards, change its members when three of them sign, and can give a change up", async () => {
  const root = mkdtempSync(join(tmpdir(), "kmmr-party-"));
  const ports = await freePorts(15);
  const endpointOf = (party: number) => `http://127.0.0.1:${ports[3 * party + 1]}`;
  const folderOf = (party: number) => join(root, `party${party}`);
  const cardOf = (party: number) => join(folderOf(party), `m${party}.card`);
  const configOf = (party: number) => join(folderOf(party), `m${party}`, "kmmr.yaml");
  const keyOf = (party: number) => join(folderOf(party), "operator", "operator.key");
  const running = new TestMasters();
  const run = async (...args: string[]) => {
    const { code, output } = await kmmr(args, root);
    assert.equal(code, 0, output);
    return output;
  };
  const make = (party: number, ...more: string[]) => {
    const [peer, client, page] = ports.slice(3 * party);
    const given = ["--peer-port", `${peer}`, "--client-port", `${client}`, "--console-port", `${page}`];
    const plain = ["--client-tls", "off", "--data-dir", "data", "--out", folderOf(party)];
    return run("party", "new", `m${party}=127.0.0.1`, ...given, ...plain, ...more);
  };
  const first = [0, 1, 2, 3];
  const genesisOf = (party: number) => join(folderOf(party), `m${party}`, "genesis.json");
  try {
    await make(0);
    assert.deepEqual(readdirSync(folderOf(0)).sort(), ["admin", "ca", "m0", "m0.card", "operator"]);
    // The same without a process for each.
    for (const party of [1, 2, 3]) {
      const [peerPort, clientPort] = ports.slice(3 * party) as [number, number];
      const [host, name] = ["127.0.0.1", `m${party}`];
      const listen = { listenHost: host, clientListenHost: host, dataDir: "data" };
      await writePartyMaster(
        folderOf(party),
        { name, host, peerPort, clientPort, ...listen },
        { clientTls: false },
      );
    }
    const init = async (party: number, cards: readonly number[]) => {
      await run("init", "--out", folderOf(party), "--cards", ...cards.map(cardOf));
      return readFileSync(genesisOf(party), "utf8");
    };
    assert.equal(await init(0, first), await init(3, [2, 3, 1, 0]));
    for (const party of [1, 2]) copyFileSync(genesisOf(0), genesisOf(party));
    for (const party of first) running.start(configOf(party));
    await becomeHealthy("m0 m1 m2 m3", first.map(endpointOf));

    await make(4, "--join", genesisOf(0));
    const of = (party: number) => ["--cluster", folderOf(party)];
    const at = ["--endpoints", endpointOf(0), "--timeout", "30000"];
    const file = join(root, "members-2.change");
    const forged = cardOf(4).replace(/m4(?=[^/]*$)/, "forged");
    writeFileSync(forged, readFileSync(cardOf(4), "utf8").replace('"name":', '"party": "m1", "name":'));
    const refused = await kmmr(["member", "replace", "m2", forged, ...of(0), ...at], root);
    assert.match(refused.output, /says that m4 is of m1, and m2 was not/);
    assert.match(await run("member", "replace", "m2", cardOf(4), ...of(0), ...at), /1 of the 3 signatures/);
    // The others sign at the same time, each a copy.
    const copies = [1, 3].map((party) => `${file}.${party}`);
    for (const copy of copies) copyFileSync(file, copy);
    assert.match(await run("party", "show", copies[0]!, ...of(1)), /m4 .*\n(.*\n)*signed by 1 operators/);
    await run("party", "sign", copies[0]!, ...of(1));
    const tooFew = await kmmr(["party", "submit", file, copies[0]!, ...of(0), ...at], root);
    assert.match(tooFew.output, /2 operators have signed this, and it takes 3/);
    assert.equal(tooFew.code, 1);
    await run("party", "sign", copies[1]!, ...of(3));
    await run("party", "submit", file, ...copies, ...of(0), ...at);
    copyFileSync(file, join(folderOf(4), "m4", "view.json"));
    running.start(configOf(4));
    await becomeHealthy("m0 m1 m3 m4", [0, 1, 3, 4].map(endpointOf));

    // The new party signs changes in the place of the one that left, once the others say so.
    const operators = join(root, "operators-3.change");
    const handed = await run("operator", "replace", cardOf(2), cardOf(4), ...of(0), ...at);
    assert.match(handed, /1 of the 3 signatures that it takes, and 1 of the 3 of the operators to come/);
    assert.match(await run("party", "show", operators, ...of(4)), /^operators from now on, of whom 3 sign/);
    for (const party of [1, 4]) await run("party", "sign", operators, ...of(party));
    const early = await kmmr(["party", "submit", operators, ...of(0), ...at], root);
    assert.match(early.output, /2 operators have signed this, and it takes 3; of those to come 3 have/);
    await run("party", "sign", operators, ...of(3));
    assert.match(await run("party", "submit", operators, ...of(4), ...at), /^done: operators from now on/);
    const quotaOf = (party: number) => ["settings", "set", "quota=1GiB", "--operator-key", keyOf(party)];
    const gone = await kmmr([...quotaOf(2), ...at], root);
    assert.match(gone.output, /this key is none of the cluster's operators/);

    // Another party goes on from there, for the masters tell it the chain of views.
    const next = await kmmr(["member", "remove", "m4", ...of(3), ...at], root);
    assert.match(next.output, /3 members tolerate no Byzantine one/);
    const quota = await run(...quotaOf(4), ...at);
    assert.match(quota, /settings-1.change has 1 of the 3 signatures/);
    for (const party of [0, 3])
      await run("party", "sign", join(root, "settings-1.change"), ...of(party), ...at);
    const done = await run("party", "submit", join(root, "settings-1.change"), ...of(4), ...at);
    assert.equal(done, "done: settings: quotaBytes=1073741824\n");

    // A change that enough have signed is given up in the way that they are told.
    const [dropped, kept] = [join(root, "operators-4.change"), join(root, "kept.change")];
    const signAll = async () => {
      await run("party", "sign", dropped, ...of(1));
      return run("party", "sign", dropped, ...of(3));
    };
    await run("operator", "threshold", "2", ...of(0), ...at);
    assert.match(await signAll(), /cannot be taken back.*operator threshold with the present number/);
    renameSync(dropped, kept);
    await run("operator", "threshold", "3", ...of(0), ...at);
    assert.match(await signAll(), /^All stays as it is/m);
    await run("party", "submit", dropped, ...of(0), ...at);
    assert.equal((await kmmr(["party", "submit", kept, ...of(3), ...at], root)).code, 1);
    assert.match(await run("operator", "list", ...at), /3 of 4 have to sign/);
  } finally {
    await running.stopAll();
    rmSync(root, { recursive: true, force: true });
  }
});
