/**
 * h2spec's tests of what RFC 9113 asks of a server, on KmMR's client port. Needs h2spec: `H2SPEC` names the program, or it is on
 * PATH. Run: `npm run compare:http2`; `-- --etcd` shows the same of a real etcd.
 */
import { execFile, spawnSync } from "node:child_process";
import { once } from "node:events";
import net from "node:net";
import { join } from "node:path";
import { temporaryFolder } from "../clusters/processes.ts";
import { startCluster } from "../clusters/start.ts";
import { failuresOf } from "./h2spec-output.ts";

const PROGRAM = process.env.H2SPEC ?? "h2spec";
/** What a test waits for an answer; a busy machine needs more than the two seconds that are usual. */
const TIMEOUT_S = 5;
const RUNS_MAX = 3;
/** Longer than h2spec takes between two frames. */
const GATHER_MS = 20;

/** Tests that fail, and why that is meant. */
const KNOWN: ReadonlyMap<string, string> = new Map([
  ["Sends invalid connection preface", "HTTP/1 is spoken at this port, too, and answers it"],
  ["closed: Sends a DATA frame", "what comes late for a stream that has ended is dropped"],
  ["closed: Sends a DATA frame after sending RST_STREAM frame", "the same"],
  // Versions of h2spec spell it differently.
  ["Sends HEADERS frame that depend on itself", "RFC 9113 has no priorities any more"],
  ["Sends HEADERS frame that depends on itself", "RFC 9113 has no priorities any more"],
  ["Sends PRIORITY frame that depend on itself", "RFC 9113 has no priorities any more"],
  [
    'Sends a HEADERS frame with the "content-length" header field which does not equal the DATA frame payload length',
    "a call's messages have lengths of their own",
  ],
  [
    'Sends a HEADERS frame with the "content-length" header field which does not equal the sum of the multiple DATA frames payload length',
    "a call's messages have lengths of their own",
  ],
]);

/**
 * A port that hands on in one piece what a client sends in a row. Many tests send a request and then a wrong frame, and
 * would fail by chance, where the answer came in between.
 */
async function gatheringPort(target: number): Promise<number> {
  const server = net.createServer({ noDelay: true }, (client) => {
    const door = net.connect({ host: "127.0.0.1", port: target, noDelay: true });
    const gathered: Buffer[] = [];
    const timer = setTimeout(() => door.write(Buffer.concat(gathered.splice(0))), GATHER_MS);
    client.on("data", (chunk: Buffer) => {
      gathered.push(chunk);
      timer.refresh();
    });
    client.on("error", () => {}).on("close", () => door.destroy());
    door.on("error", () => client.end()).pipe(client);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return (server.address() as net.AddressInfo).port;
}

async function main(): Promise<number> {
  if (spawnSync(PROGRAM, ["--version"]).error !== undefined) {
    console.error("there is no h2spec here: set H2SPEC to the program, or put it on PATH");
    return 2;
  }
  const kind = process.argv.includes("--etcd") ? "etcd" : "door";
  const folder = join(temporaryFolder(), kind);
  const cluster = await startCluster(kind, { members: 1, clientTls: false, folder });
  const port = String(await gatheringPort(Number(new URL(cluster.members[0]!.clientUrl).port)));
  const flags = ["--host", "127.0.0.1", "--port", port, "--path", "/version", "--timeout", String(TIMEOUT_S)];
  const run = () =>
    new Promise<string>((resolve) => execFile(PROGRAM, flags, (_, stdout) => resolve(stdout)));
  const stdout = await run();
  let failures = failuresOf(stdout);
  // A busy machine can still hold h2spec up between two frames: what counts fails each time.
  for (let runs = 1; runs < RUNS_MAX && failures.some((name) => !KNOWN.has(name)); runs++) {
    const again = await run();
    if (/^[0-9]+ tests/m.test(again)) failures = failures.filter((name) => failuresOf(again).includes(name));
  }
  await cluster.stop();
  const count = Number(/^([0-9]+) tests/m.exec(stdout)?.[1] ?? 0);
  for (const name of failures) console.log(`${KNOWN.has(name) ? "known " : "FAILED"}  ${name}`);
  const unknown = failures.filter((name) => !KNOWN.has(name));
  console.log(
    `${cluster.description}: ${count} tests, ${failures.length} failed, ${unknown.length} unexpected`,
  );
  return count > 0 && unknown.length === 0 ? 0 : 1;
}

// Servers' connections may be left.
process.exit(await main());
