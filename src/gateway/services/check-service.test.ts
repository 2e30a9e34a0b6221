/** Values that were wrong may be secrets: who gets them. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { EtcdClient } from "../../client/etcd-client.ts";
import { createAuthority, issueClientCertificate, issueServerCertificate } from "../../node/pki.ts";
import type { AuthChange } from "../../store/auth-change.ts";
import { marksOf } from "../../store/differences.ts";
import { weakHasher } from "../../store/test-kit.ts";
import { OPERATORS } from "../client-name.ts";
import { kmmrRpcs } from "../messages/kmmr-api.ts";
import { startGateway } from "../testing/fixture.ts";
import type { LocalBackend } from "../testing/local-backend.ts";

function damage(context: TestContext, backend: LocalBackend): void {
  const marks = marksOf(Buffer.from("wrong"), Buffer.from("right"), weakHasher);
  const finding = {
    foundAtMs: 1,
    mendedAtMs: 2,
    what: "",
    differences: [{ key: "k", revision: 2, ...marks }],
  };
  const status = { ...backend.stateCheck(), findings: [finding] };
  context.mock.method(backend, "stateCheck", () => status);
}

function enableUsers(backend: LocalBackend): void {
  const noPassword = { hasPassword: false, passwordHash: new Uint8Array(0) };
  const changes: readonly AuthChange[] = [
    { type: "addUser", name: "root", ...noPassword },
    { type: "grantRole", name: "root", role: "root" },
    { type: "addUser", name: "apiserver", ...noPassword },
    { type: "enable" },
  ];
  backend.execute(...changes.map((change) => ({ type: "auth", change }) as const));
}

async function valuesFor(client: EtcdClient, withValues: boolean): Promise<string[]> {
  const { findings } = await client.call(kmmrRpcs.checkState, { withValues });
  const { found, right } = findings![0]!.differences![0]!;
  return [found!.excerpt ?? "", right!.excerpt ?? ""];
}

test("values go to an operator who asks for them, and to no other certificate", async (context) => {
  const authority = await createAuthority("test");
  const server = await issueServerCertificate(authority, { commonName: "server", hosts: [] });
  const tls = { ca: authority.cert, cert: server.cert, key: server.key, requireClientCert: true };
  const { backend, port } = await startGateway(context, { tls });
  damage(context, backend);
  const clientOf = async (subject: Parameters<typeof issueClientCertificate>[1]) => {
    const { cert, key } = await issueClientCertificate(authority, subject);
    const client = new EtcdClient(`https://127.0.0.1:${port}`, { ca: authority.cert, cert, key }, 30_000);
    context.after(() => client.close());
    return client;
  };
  const operator = await clientOf({ commonName: "admin", organization: OPERATORS });
  const apiserver = await clientOf({ commonName: "apiserver" });
  assert.deepEqual(await valuesFor(operator, true), ["wrong", "right"]);
  assert.deepEqual(await valuesFor(operator, false), ["", ""]);
  assert.deepEqual(await valuesFor(apiserver, false), ["", ""]);
  await assert.rejects(valuesFor(apiserver, true), /only an operator's certificate/);
  enableUsers(backend);
  assert.deepEqual(await valuesFor(operator, true), ["wrong", "right"]);
  await assert.rejects(valuesFor(apiserver, false), /permission denied/);
});

test("without TLS all pass for operators: with users, values are for root alone", async (context) => {
  const { backend, port } = await startGateway(context);
  damage(context, backend);
  const client = new EtcdClient(`http://127.0.0.1:${port}`, {}, 30_000);
  context.after(() => client.close());
  assert.deepEqual(await valuesFor(client, true), ["wrong", "right"]);
  enableUsers(backend);
  await assert.rejects(valuesFor(client, true), /user name is empty/);
});
