import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { connect, type SecureVersion } from "node:tls";
import { credentials, Metadata } from "@grpc/grpc-js";
import { EtcdClient } from "../client/etcd-client.ts";
import { authRpcs } from "../gateway/messages/auth-api.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { EtcdClient as GrpcClient } from "../gateway/testing/client.ts";
import { ErrorCode, FrameType } from "../grpc/http2/constants.ts";
import { frameBytes, RawClient } from "../grpc/testing/raw-client.ts";
import { loadConfig } from "../node/config.ts";
import { CONFIG_FILE } from "../node/deployment.ts";
import { askDemo } from "./demo-control.ts";
import { readRunning } from "./demo-state.ts";
import { ended, startDemo, tlsOf } from "./testing/demo.ts";

test("what happens while a demo still applies its settings does not come before its first line", async (context) => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-early-"));
  const starting = startDemo("--ephemeral", `--data-dir=${folder}`, "--set=quota=8MiB");
  let isOver = false;
  void starting.catch(() => (isOver = true));
  while (readRunning(folder) === undefined && !isOver) await delay(1);
  await askDemo(readRunning(folder)!.controlSocket, { command: "kill", master: "m4" });
  const { child, line } = await starting;
  context.after(() => child.kill() && ended(child));
  assert.equal(line.endpoints.length, 4);
});

test("a demo begins with those of etcd's settings that it is given", async (context) => {
  const settings = [
    "quota=8MiB",
    "max-txn-ops=200",
    "limits.maxRequestBytes=5000",
    "limits.keepAliveIntervalMs=1000",
    "limits.keepAliveTimeoutMs=3000",
    "limits.keepAliveMinTimeMs=5000",
  ];
  const { child, line } = await startDemo(
    "--ephemeral",
    "--client-tls=off",
    ...settings.map((one) => `--set=${one}`),
  );
  const endpoint = line.endpoints.at(-1)!;
  const client = new EtcdClient(endpoint, {}, 10_000);
  const silent = new RawClient(Number(new URL(endpoint).port));
  context.after(async () => {
    client.close();
    silent.socket.destroy();
    child.stdin!.end();
    await ended(child);
  });
  silent.begin();
  assert.equal((await client.call(rpcs.status, {})).dbSizeQuota, 8 * 2 ** 20);
  const txn = (length: number) =>
    client.call(rpcs.txn, { success: Array.from({ length }, (_, i) => ({ request_put: { key: `${i}` } })) });
  await txn(200);
  await assert.rejects(txn(201), /too many operations/);
  const put = (sizeBytes: number) => client.call(rpcs.put, { key: "a", value: "v".repeat(sizeBytes) });
  await put(4_900);
  await assert.rejects(put(5_000), /request is too large/);
  await assert.rejects(put(600_000), /larger than max \(\d+ vs\. 529288\)/);
  await silent.find(({ type }) => type === FrameType.ping, 10_000);
  // Without the setting it would be 20 s.
  if (!silent.closed) await once(silent.socket, "close", { signal: AbortSignal.timeout(10_000) });
  const eager = new RawClient(Number(new URL(endpoint).port));
  context.after(() => eager.socket.destroy());
  eager.begin(...new Array(9).fill(frameBytes(FrameType.ping, 0, 0, Buffer.alloc(8))));
  assert.equal(await eager.goAwayCode(), ErrorCode.enhanceYourCalm);
  assert.equal(`${eager.frames.at(-1)!.payload.subarray(8)}`, "too_many_pings");
  assert.equal(eager.frames.filter(({ type }) => type === FrameType.ping).length, 4);
});

test("a demo takes the kind of tokens and the ciphers that it is given, and has kubeadm's interval for progress", async (context) => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-jwt-"));
  const secret = "s".repeat(32);
  writeFileSync(join(folder, "secret"), secret);
  const cipher = "TLS_CHACHA20_POLY1305_SHA256";
  const settings = [
    ...["jwt.method=HS256", `jwt.privateKeyFile=${join(folder, "secret")}`, "jwt.lifeSeconds=777"],
    ...["client.tlsMinVersion=TLSv1.3", `client.tlsCiphers=${cipher}:ECDHE-ECDSA-AES256-GCM-SHA384`],
  ];
  const { child, line } = await startDemo(
    "--ephemeral",
    "--no-load",
    ...settings.map((one) => `--set=${one}`),
  );
  const client = new EtcdClient(line.endpoints[0]!, tlsOf(line), 20_000);
  context.after(async () => {
    client.close();
    child.stdin!.end();
    await ended(child);
    rmSync(folder, { recursive: true });
  });
  const cipherBy = async (maxVersion: SecureVersion) => {
    const port = Number(new URL(line.endpoints[0]!).port);
    const socket = connect({ host: "127.0.0.1", port, ...tlsOf(line), maxVersion });
    return once(socket, "secureConnect")
      .then(() => socket.getCipher().name)
      .finally(() => socket.destroy());
  };
  assert.equal(await cipherBy("TLSv1.3"), cipher);
  await assert.rejects(cipherBy("TLSv1.2"));

  await client.call(authRpcs.userAdd, { name: "root", password: "r00t" });
  await client.call(authRpcs.userGrantRole, { user: "root", role: "root" });
  await client.call(authRpcs.authEnable, {});
  const { token = "" } = await client.call(authRpcs.authenticate, { name: "root", password: "r00t" });
  const [head, body, signature] = token.split(".");
  const { username, exp, revision } = JSON.parse(Buffer.from(body!, "base64url").toString());
  assert.equal(username, "root");
  assert.ok(Math.abs(exp - Date.now() / 1000 - 777) < 100, `it ends at ${exp}`);

  const endingAt = (exp: number) =>
    `${head}.${Buffer.from(JSON.stringify({ username, exp, revision })).toString("base64url")}`;
  const signed = (text: string) => `${text}.${createHmac("sha256", secret).update(text).digest("base64url")}`;
  const [tampered, expired] = [`${endingAt(exp + 1)}.${signature}`, signed(endingAt(exp - 1_000))];
  const { ca, key, cert } = tlsOf(line);
  const channel = credentials.createSsl(Buffer.from(ca!), Buffer.from(key!), Buffer.from(cert!));
  // Node warns of an address as a server's name.
  for (const endpoint of [line.endpoints[0]!, line.endpoints[3]!]) {
    const door = new GrpcClient(Number(new URL(endpoint).port), { channel });
    context.after(() => door.close());
    const ask = (path: string, token: string) =>
      door.unary(path, { key: "k" }, { metadata: Metadata.fromHttp2Headers({ token }) });
    // The read first: after it this master knows that users are asked for.
    for (const { path } of [rpcs.range, rpcs.put]) {
      for (const good of [token, signed(endingAt(exp + 1))]) await ask(path, good);
      for (const bad of [tampered, expired])
        await assert.rejects(ask(path, bad), { code: 16, details: "etcdserver: invalid auth token" });
    }
  }
  assert.equal(
    loadConfig(join(line.masters[0]!.dataDir, "..", CONFIG_FILE)).limits.progressNotifyIntervalMs,
    5_000,
  );
});

test("a demo takes the newest TLS and the life of simple tokens that it is given", async (context) => {
  const settings = ["--set=client.tlsMaxVersion=TLSv1.2", "--set=tokenLifeSeconds=1", "--set=bcryptCost=4"];
  const { child, line } = await startDemo("--ephemeral", "--no-load", ...settings);
  const port = Number(new URL(line.endpoints[0]!).port);
  const client = new EtcdClient(line.endpoints[0]!, tlsOf(line), 20_000);
  const { ca, key, cert } = tlsOf(line);
  const channel = credentials.createSsl(Buffer.from(ca!), Buffer.from(key!), Buffer.from(cert!));
  const door = new GrpcClient(port, { channel });
  const socket = connect({ host: "127.0.0.1", port, ...tlsOf(line) });
  context.after(async () => {
    socket.destroy();
    door.close();
    client.close();
    child.stdin!.end();
    await ended(child);
  });
  await once(socket, "secureConnect");
  assert.equal(socket.getProtocol(), "TLSv1.2");

  await client.call(authRpcs.userAdd, { name: "root", password: "r00t" });
  await client.call(authRpcs.userGrantRole, { user: "root", role: "root" });
  await client.call(authRpcs.authEnable, {});
  const { token = "" } = await client.call(authRpcs.authenticate, { name: "root", password: "r00t" });
  await delay(1_100);
  const metadata = Metadata.fromHttp2Headers({ token });
  assert.equal((await door.failure(rpcs.range.path, { key: "k" }, { metadata })).code, 16);
});
