/**
 * Records the demo beside the same lie on etcd, and writes docs/demo.svg: `npm run record-demo`. Both run for real; what the
 * picture shows is what they said, when they said it.
 */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { askDemo } from "../../src/cli/demo-control.ts";
import { findRunningDemo } from "../../src/cli/demo-state.ts";
import { leaderAmong } from "../clusters/leader.ts";
import { spawnBound, temporaryFolder } from "../clusters/processes.ts";
import { drawPicture, type Said, type Terminal } from "./picture.ts";

const root = join(import.meta.dirname, "..", "..");
const KMMR = join(root, "src", "cli", "main.ts");
/** Shown of the time before the lie, and after it. */
const BEFORE_MS = 3_000;
const AFTER_MS = 10_000;
/** All is well for so long first. */
const CALM_MS = 12_000;
const LIE = /\blies: /;
/** What tells a reader where to look next says nothing in a picture. */
const LEFT_OUT = /^(ask m\d yourself|etcd \d)/;

interface Line {
  readonly at?: string;
  readonly event?: string;
  readonly state?: string;
}

/** Runs the demo until some seconds after the lie; `onCalm` is called once all has been well for a while. */
async function record(parameters: readonly string[], onCalm: () => void): Promise<Said[]> {
  const child = spawnBound(process.execPath, [KMMR, "demo", "--output=json", ...parameters], {
    stdio: ["pipe", "pipe", "inherit"],
  });
  const said: Said[] = [];
  let lieAtMs: number | undefined;
  child.stdout!.once("data", () => setTimeout(onCalm, CALM_MS));
  for await (const text of createInterface({ input: child.stdout! })) {
    const { at, event, state } = JSON.parse(text) as Line;
    if (at === undefined) continue;
    const atMs = Date.parse(at);
    if (event !== undefined && LIE.test(event)) lieAtMs ??= atMs;
    if (lieAtMs !== undefined && atMs > lieAtMs + AFTER_MS) break;
    if (state !== undefined) said.push({ atMs, text: state, isState: true });
    if (event === undefined || LEFT_OUT.test(event)) continue;
    const time = new Date(atMs).toTimeString().slice(0, 8);
    said.push({ atMs, text: `${time}  ${event}`, isState: false });
  }
  child.stdin!.end();
  if (lieAtMs === undefined) throw new Error("the demo ended without a lie");
  const beginMs = lieAtMs - BEFORE_MS;
  const shown = said.filter(({ isState }, index) => {
    const next = said.slice(index + 1).find((later) => later.isState);
    return !isState || next === undefined || next.atMs > beginMs;
  });
  return shown.map((line) => ({ ...line, atMs: Math.max(0, line.atMs - beginMs) }));
}

/** Has whoever leads the demo in this folder lie. */
async function letLeaderLie(folder: string): Promise<void> {
  const demo = findRunningDemo(folder);
  if (demo === undefined) throw new Error("the demo does not run");
  const { cacert, cert, key } = demo;
  const index = await leaderAmong(demo.endpoints, { cacert: cacert!, cert: cert!, key: key! });
  if (index < 0) throw new Error("nobody leads");
  const answer = await askDemo(demo.controlSocket, { command: "lie", master: `m${index + 1}` });
  if (!answer.ok) throw new Error(answer.text);
}

async function main(): Promise<void> {
  const data = join(temporaryFolder(), "demo");
  const kmmr: Terminal = {
    title: "KmMR: the leader tells the same lie",
    command: "npm start, then kmmr demo lie m1",
    said: await record(["--load", "--ephemeral", "--data-dir", data], () => void letLeaderLie(data)),
  };
  const etcd: Terminal = {
    title: "etcd: the leader lies",
    command: "kmmr demo --etcd",
    said: await record(["--etcd"], () => {}),
  };
  const description =
    "Two terminals. The leader of an etcd cluster lies to the others: three members give three answers, and all are healthy. " +
    "The leader of a KmMR cluster tells the same lie: it is caught and replaced, no write fails, and the masters agree.";
  const picture = drawPicture([etcd, kmmr], description);
  const path = join(root, "docs", "demo.svg");
  writeFileSync(path, picture);
  console.log(`docs/demo.svg: ${(picture.length / 1024).toFixed(0)} KiB`);
  process.exit();
}

await main();
