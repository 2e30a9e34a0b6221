import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import type { DemoView, LiveView } from "../console/contract.ts";
import { MasterPage } from "../console/master-page.ts";
import { ensureToken } from "../console/token.ts";
import { LocalBackend } from "../gateway/testing/local-backend.ts";
import type { DemoLayout, DemoMaster } from "./demo-layout.ts";
import { DemoPage } from "./demo-page.ts";
import { writeDemo } from "./demo-state.ts";

const SEEN = {
  linked: true,
  silentMs: 0,
  decided: 0,
  agrees: true,
  isSuspect: false,
  refusedWork: 0,
};

/** A master of which only the page is there. */
async function pageOf(folder: string, name: string): Promise<{ master: DemoMaster; page: MasterPage }> {
  const dataDir = join(folder, name);
  mkdirSync(dataDir);
  const backend = new LocalBackend();
  const [self] = backend.members();
  backend.members = () => [{ ...self!, name }];
  const page = new MasterPage({
    token: ensureToken(dataDir),
    backend,
    overview: () => ({ electedBy: [], restraints: [], unlinked: [], members: [SEEN] }),
    takeLongestWaitMs: () => 0,
    onFault: () => {},
  });
  const consoleUrl = `http://127.0.0.1:${await page.listen({ host: "127.0.0.1", port: 0 })}`;
  return { master: { name, consoleUrl, dataDir } as DemoMaster, page };
}

test("the page of a demo lives on when the master that it looks through is killed, and does what is asked", async (context) => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-demo-page-"));
  writeDemo(folder, { layout: 2, masters: [] });
  const masters = [await pageOf(folder, "m1"), await pageOf(folder, "m2")];
  const running = new Set(["m1", "m2"]);
  const layout = { folder, masters: masters.map(({ master }) => master) } as unknown as DemoLayout;
  const demo = new DemoPage(layout, {
    isRunning: (name) => running.has(name),
    isServing: (name) => running.has(name),
    handle: async ({ command, master }) => {
      running.delete(master);
      await masters.find((candidate) => candidate.master.name === master)!.page.close();
      return { ok: true, text: `${command} ${master}`, pid: null };
    },
  });
  const url = new URL(await demo.listen());
  context.after(async () => {
    await demo.close();
    for (const { page } of masters) await page.close();
    rmSync(folder, { recursive: true });
  });
  const headers = { authorization: `Bearer ${url.hash.slice(1)}` };
  const ask = (path: string, body?: string) =>
    fetch(url.origin + path, { headers, ...(body !== undefined && { method: "POST", body }) });

  const live = await ask("/api/live?as=m2");
  const seen: string[] = [];
  let text = "";
  for await (const part of live.body!.pipeThrough(new TextDecoderStream())) {
    const messages = (text + part).split("\n\n");
    text = messages.pop()!;
    for (const message of messages) {
      const content = JSON.parse(message.replace(/^(event: demo\n)?data: /, "")) as DemoView | LiveView;
      if ("master" in content) seen.push(content.master);
      else seen.push(content.masters.map(({ isRunning }) => (isRunning ? "runs" : "is dead")).join());
    }
    if (seen.at(-1) === "m2" && running.size === 2) {
      const answer = await ask("/api/demo", JSON.stringify({ command: "kill", master: "m2" }));
      assert.deepEqual(await answer.json(), { ok: true, text: "kill m2", pid: null });
    }
    if (seen.at(-1) === "m1") break;
  }
  assert.deepEqual([...new Set(seen)], ["runs,runs", "m2", "runs,is dead", "m1"]);

  assert.equal((await ask("/api/key?key=a&as=m2")).status, 200);
  const strange = await ask("/api/demo", JSON.stringify({ command: "hug", master: "m1" }));
  assert.equal(((await strange.json()) as { ok: boolean }).ok, false);
  const stranger = await fetch(`${url.origin}/api/demo`, { method: "POST", body: '{"command":"kill"}' });
  assert.equal(stranger.status, 401);
  // A page that is open goes on after the next start.
  await demo.close();
  const next = new DemoPage(layout, {} as never);
  assert.equal(await next.listen(), String(url));
  await next.close();
});
