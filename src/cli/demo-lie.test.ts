/** Real masters that lie with their real keys, as anybody can make them on their own machine. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import { test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { KMMR, kmmr } from "./testing/demo.ts";

const PATIENCE_MS = 60_000;

interface Line {
  readonly event?: string;
  readonly state?: string;
  readonly writesPerSecond?: number;
}

interface Row {
  readonly name: string;
  readonly leader: boolean;
  readonly caught: boolean;
}

test("a leader that proposes two values is replaced, named by all, and convicted by its own signatures", async () => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-lie-"));
  const data = join(folder, "demo");
  const child = spawn(
    process.execPath,
    [KMMR, "demo", "--output=json", "--load", "--ephemeral", "--data-dir", data],
    { stdio: ["pipe", "pipe", "inherit"] },
  );
  const lines = createInterface({ input: child.stdout });
  const events: string[] = [];
  /** The first event like this, once it came. */
  const told = async (what: RegExp): Promise<string> => {
    const deadlineMs = performance.now() + PATIENCE_MS;
    for (;;) {
      const event = events.find((text) => what.test(text));
      if (event !== undefined) return event;
      assert.ok(performance.now() < deadlineMs, `${what} in:\n${events.join("\n")}`);
      await delay(50);
    }
  };
  const target = ["--data-dir", data];
  const rows = async (): Promise<Row[]> => {
    const { stdout } = await kmmr("status", "--output=json", ...target);
    return (JSON.parse(stdout) as { members: Row[] }).members;
  };
  try {
    const failed = once(child, "exit").then(() => Promise.reject(new Error("the demo ended")));
    const line = await Promise.race([once(lines, "line"), failed]);
    failed.catch(() => {});
    lines.on("line", (text) => {
      const { event, state, writesPerSecond } = JSON.parse(text) as Line;
      if (event !== undefined) events.push(event);
      if (state !== undefined && writesPerSecond! > 0) events.push(`living line: ${state}`);
    });
    const { masters } = JSON.parse(String(line[0])) as { masters: { name: string; dataDir: string }[] };
    await told(/^living line: [1-9]\d* writes\/s, 0 failed, longest wait \d+\.\d\d s; .*agree: [0-9a-f]{8}/);
    const liar = (await rows()).find(({ leader }) => leader)!.name;
    const ordered = await kmmr("demo", "lie", liar, ...target);
    assert.match(ordered.stdout, /^m\d lies from now on: it (tells some|writes) "replicas: 3"/);

    // Whoever is caught is never another one; and the others go on under a leader of theirs.
    const deadlineMs = performance.now() + PATIENCE_MS;
    for (;;) {
      const now = await rows();
      const caught = now.filter((row) => row.caught).map(({ name }) => name);
      const leads = now.find(({ leader }) => leader)?.name;
      assert.ok(caught.length === 0 || (caught.length === 1 && caught[0] === liar), caught.join());
      if (caught.length === 1 && leads !== undefined && leads !== liar) break;
      assert.ok(performance.now() < deadlineMs, `${liar} is not caught: ${JSON.stringify(now)}`);
      await delay(100);
    }
    const status = await kmmr("status", ...target);
    assert.equal(status.code, 1, status.stdout);
    assert.match(status.stdout, /caught: it .*; found by m\d/);

    const proofs = join(folder, "proofs.json");
    writeFileSync(proofs, (await kmmr("evidence", "list", "--output=json", ...target)).stdout);
    const genesis = join(dirname(masters[0]!.dataDir), "genesis.json");
    const verified = await kmmr("evidence", "verify", proofs, "--genesis", genesis);
    // Its two values name two bundles under one number, and either proof may be ordered first.
    const lies = "voted for two values in instance|gave two bundles the number";
    assert.match(verified.stdout, new RegExp(`^proven: ${liar} (${lies}) \\d+`));
    assert.equal(verified.code, 0);

    // The demo says the same, and what clients saw of it.
    await told(new RegExp(`^${liar} lies: (?=.*to m\\d "replicas: 0")(?=.*to m\\d and m\\d "replicas: 3")`));
    await told(new RegExp(`^${liar} was caught by m\\d: it .*, signed by ${liar}$`));
    await told(/^writes went on: 0 failed, .* agree: [0-9a-f]{8}/);

    const healed = await kmmr("demo", "heal", liar, ...target);
    assert.match(
      healed.stdout,
      /^m\d is honest again, and the others do not listen: what it signed as a liar stays proven/,
    );
    // The liar itself hears of no write any more.
    const second = masters.find(({ name }) => name !== liar)!.name;
    const corrupted = await kmmr("demo", "corrupt", second, ...target);
    assert.match(
      corrupted.stdout,
      /has another value on its disk .*: that of demo\/replicas, revision \d+$/m,
    );
    await told(
      new RegExp(`^${second} found .*mended it: "demo/replicas", revision \\d+: 1 byte .* in place of`),
    );
    const both = await kmmr("demo", "lie", liar, second, ...target);
    assert.match(both.stdout, / are liars, and 4 masters bear 1: nothing is promised any more/);
    assert.match((await kmmr("demo", "flood", liar, ...target)).stdout, /lies from now on: it floods/);
  } finally {
    child.stdin.end();
    if (child.exitCode === null) await once(child, "exit");
    rmSync(folder, { recursive: true, force: true });
  }
});

test("every lie is listed, and others are refused", async () => {
  const { stdout } = await kmmr("demo", "lie", "--list", "--output=json");
  const { ways } = JSON.parse(stdout) as { ways: { name: string; about: string }[] };
  assert.ok(ways.length >= 25);
  for (const { about } of ways) assert.match(about, /^\w+s /);
  assert.equal((await kmmr("demo", "lie", "m1", "politely")).code, 2);
  assert.match((await kmmr("demo", "lie")).stderr, /name a master, or --list/);
});
