/** Clients that ping too often, at a real etcd and at a KmMR. */
import assert from "node:assert/strict";
import { once } from "node:events";
import http2 from "node:http2";
import { type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { etcdBinaries, etcdMissingHint } from "../../src/cli/etcd-binaries.ts";
import { readTlsFiles } from "../../src/cli/tls-files.ts";
import type { Cluster, ClusterOptions } from "../clusters/cluster.ts";
import { temporaryFolder } from "../clusters/processes.ts";
import { type ClusterKind, startCluster } from "../clusters/start.ts";

const MIN_TIME_MS = 1_000;
const FAREWELL = `${http2.constants.NGHTTP2_ENHANCE_YOUR_CALM} too_many_pings`;
/** What a client does, and whether its last ping is one too many. */
const SCRIPTS: Readonly<Record<string, boolean>> = {
  "ping ping ping": false,
  "ping ping ping ping": true,
  "ping wait ping wait ping wait ping": true,
  "ping ping ping call ping ping ping": false,
  "ping ping ping call ping ping ping ping": true,
  "watch ping ping ping ping": true,
  "watch ping wait ping wait ping wait ping": false,
  "watch ping ping ping wait ping": false,
  "watch ping ping ping wait ping ping": true,
};

/** The code and words with which the server ends the connection, if it does. */
async function farewellFor({ members, tls }: Cluster, script: string): Promise<string | undefined> {
  const session = http2.connect(members[0]!.clientUrl, readTlsFiles(tls ?? {})).on("error", () => {});
  let farewell: string | undefined;
  session.once("goaway", (code, _, words) => {
    farewell = `${code} ${words}`;
  });
  const open = (method: string) =>
    session
      .request({ ":method": "POST", ":path": `/etcdserverpb.${method}`, "content-type": "application/grpc" })
      .on("error", () => {});
  const steps: Readonly<Record<string, () => unknown>> = {
    call: () => once(open("Maintenance/Status").end(Buffer.alloc(5)).resume(), "close"),
    watch: () => {
      const stream = open("Watch/Watch");
      // Of the key "a".
      stream.write(Buffer.from("00000000050a030a0161", "hex"));
      return once(stream, "data");
    },
    ping: () => new Promise((resolve) => session.ping(resolve)),
    wait: () => sleep(1.1 * MIN_TIME_MS),
  };
  // etcd's plain port hands a connection to gRPC at its first call.
  for (const step of ["call", ...script.split(" "), "wait"]) await steps[step]!();
  session.destroy();
  return farewell;
}

async function holdToScripts(
  context: TestContext,
  kind: ClusterKind,
  options: Partial<ClusterOptions>,
  isStrict: boolean,
) {
  const members = kind === "etcd" ? 1 : 4;
  const cluster = await startCluster(kind, {
    members,
    clientTls: false,
    folder: temporaryFolder(),
    ...options,
  });
  context.after(() => cluster.stop());
  const checks = Object.entries(SCRIPTS).map(async ([script, isTooMany]) =>
    assert.equal(await farewellFor(cluster, script), isStrict && isTooMany ? FAREWELL : undefined, script),
  );
  await Promise.all(checks);
}

const skip = etcdBinaries().etcd === undefined && etcdMissingHint;

test("etcd ends a plain connection at the third early ping", { skip }, (context) =>
  holdToScripts(context, "etcd", { keepAliveMinTimeMs: MIN_TIME_MS }, true),
);

test("KmMR does the same where it is told to", { skip }, (context) =>
  holdToScripts(context, "kmmr", { settings: [`limits.keepAliveMinTimeMs=${MIN_TIME_MS}`] }, true),
);

test("etcd bears all pings on a port with TLS, whatever it is told", { skip }, (context) =>
  holdToScripts(context, "etcd", { keepAliveMinTimeMs: MIN_TIME_MS, clientTls: true }, false),
);

test("KmMR does the same where it is told nothing", { skip }, (context) =>
  holdToScripts(context, "kmmr", { clientTls: true }, false),
);
