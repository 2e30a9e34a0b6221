/** What is done to a cluster in its years, as the documents say, while clients write. */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "node:tls";
import { isDeepStrictEqual } from "node:util";
import type { StatusRow } from "../../src/cli/status.ts";
import { readTlsFiles } from "../../src/cli/tls-files.ts";
import { kmmrRpcs } from "../../src/gateway/messages/kmmr-api.ts";
import { type Master, PATIENCE_MS, type Site } from "./site.ts";
import { CALM_MS, noticed, underLoad, Writer } from "./writers.ts";

/** Throws where that takes minutes. */
export async function until(what: string, holds: () => Promise<boolean>): Promise<void> {
  const deadlineMs = performance.now() + PATIENCE_MS;
  while (!(await holds())) {
    assert.ok(performance.now() < deadlineMs, `waited in vain until ${what}`);
    await sleep(500);
  }
}

/** As step 3 of docs/upgrade.md: until `kmmr status` shows all healthy, each with its version. */
function untilShown(site: Site, versions: readonly string[]): Promise<void> {
  return until(`status shows the versions ${versions}`, async () => {
    const status = await site.ask<{ members: StatusRow[] }>("status").catch(() => undefined);
    return isDeepStrictEqual(
      status?.members.map(({ version }) => version),
      versions,
    );
  });
}

/** Restarts one master after the other with this command. Each has a client that knows it alone, as a kube-apiserver does. */
async function roll(site: Site, what: string, command: string, converts = false): Promise<void> {
  const installed = async () => (await site.kmmr<{ version: string }>("version")).version;
  const before = await installed();
  site.command = command;
  const after = await installed();
  const local = site.urls.map((url) => new Writer(site, "--rate=10", [url]));
  await underLoad(site, what, async () => {
    for (const [turn, master] of site.masters.entries()) {
      await site.stop([master]);
      if (converts) await site.kmmr("convert", `--config=${master.config}`);
      await site.start([master]);
      await untilShown(
        site,
        site.masters.map((_, i) => (i <= turn ? after : before)),
      );
      await sleep(CALM_MS);
    }
  });
  console.log(`${what}: from kmmr ${before} to ${after}, as status showed for each master`);
  noticed(`${what}, clients of one master`, await Promise.all(local.map((writer) => writer.end())), 5);
}

/** From the version that runs to this one, back, and there again for good (docs/upgrade.md). */
export async function upgrade(site: Site, later: string, converts: boolean): Promise<void> {
  const earlier = site.command;
  if (earlier === later) return roll(site, "all masters restarted", later);
  const rules = async () => (await site.call((client) => client.call(kmmrRpcs.settings, {}))).rules ?? 1;
  await until("the masters have told each other their rules", async () => (await rules()) > 1);
  const before = await rules();
  // There is no way back from that.
  if (!converts) {
    const { config } = site.masters[0]!;
    const text = readFileSync(config, "utf8");
    writeFileSync(config, `${text}executionRulesMax: ${before}\n`);
    await roll(site, "upgrade", later);
    assert.equal(await rules(), before, "the way back is closed");
    writeFileSync(config, text);
    await roll(site, "way back", earlier);
  }
  await roll(site, "upgrade for good", later, converts);
  const { speaks } = await site.kmmr<{ speaks: { rules: number } }>("version");
  await until("the new rules are in force", async () => (await rules()) === speaks.rules);
  console.log(`rules of execution: ${before} before, ${speaks.rules} now`);
  for (const { name, log } of site.masters) {
    // Masters mend much by themselves, which would hide that two versions do not fit.
    const [line] =
      /.*(diverged|damaged|convicted|nobody can read|no log here).*/.exec(readFileSync(log, "utf8")) ?? [];
    assert.equal(line, undefined, `${name} says ${line}`);
  }
}

/** New hosts with new keys in the place of all. */
export function replaceAll(site: Site): Promise<void> {
  return underLoad(site, "all masters replaced", async (writer) => {
    for (const old of site.masters) {
      const next = await site.newHost();
      site.masters = site.masters.filter((master) => master !== old);
      writer.follow();
      await site.ask(
        "member",
        "replace",
        old.name,
        `${next.name}=${next.host.address}`,
        "--master-data-dir=data",
      );
      site.copy(next);
      await site.start([next]);
      site.masters.push(next);
      writer.follow();
      await site.stop([old]);
      await sleep(CALM_MS);
    }
  });
}

async function shownBy(site: Site, { host }: Master): Promise<string> {
  const socket = connect({ ...readTlsFiles(site.tls), host: host.address, port: 2379 });
  await once(socket, "secureConnect");
  const { fingerprint256 } = socket.getPeerX509Certificate()!;
  socket.destroy();
  return fingerprint256;
}

/** Until each master shows a new certificate, and takes the operator's new one. None is restarted. */
export function renewAll(site: Site): Promise<void> {
  return underLoad(site, "all certificates renewed", async () => {
    const before = await Promise.all(site.masters.map((master) => shownBy(site, master)));
    await site.kmmr("certificates", "renew");
    for (const master of site.masters) site.copy(master, /\.(crt|key)$/);
    for (const master of site.masters) {
      const { fingerprint256 } = new X509Certificate(readFileSync(join(master.folder, "server.crt")));
      assert.ok(!before.includes(fingerprint256), `${master.name} has got no new certificate`);
      await until(`${master.name} shows it`, async () => (await shownBy(site, master)) === fingerprint256);
    }
  });
}
