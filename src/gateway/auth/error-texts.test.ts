/** Clients match code and text of an error. These are from etcd's api/v3rpc/rpctypes/error.go. */
import assert from "node:assert/strict";
import test from "node:test";
import { Metadata } from "@grpc/grpc-js";
import type { Message } from "../testing/client.ts";
import { KV, startGateway } from "../testing/fixture.ts";
import { JwtTokens } from "./jwt.ts";

const AUTH = "/etcdserverpb.Auth";
const ROOT = { name: "root", password: "r00t" };

const invalid = (text: string) => ({ code: 3, details: `etcdserver: ${text}` });
const notNow = (text: string) => ({ code: 9, details: `etcdserver: ${text}` });

test("what is wrong with a change of users is said in etcd's words", async (context) => {
  const { client } = await startGateway(context, { bcryptCost: 4 });
  const metadata = new Metadata();
  const done = (method: string, request?: Message) =>
    client.unary(`${AUTH}/${method}`, request, { metadata });
  const refused = (method: string, request: Message, failure: object) =>
    assert.rejects(done(method, request), failure, method);
  await refused("AuthEnable", {}, notNow("root user does not exist"));
  await done("UserAdd", ROOT);
  await refused("AuthEnable", {}, notNow("root user does not have root role"));
  await refused("UserAdd", { password: "p" }, invalid("user name is empty"));
  await refused("UserAdd", ROOT, notNow("user name already exists"));
  for (const method of ["UserGet", "UserDelete"])
    await refused(method, { name: "none" }, notNow("user name not found"));

  await done("RoleAdd", { name: "r" });
  await refused("RoleAdd", {}, invalid("role name is empty"));
  await refused("RoleAdd", { name: "r" }, notNow("role name already exists"));
  for (const method of ["RoleGet", "RoleDelete"])
    await refused(method, { role: "none" }, notNow("role name not found"));
  await refused("UserRevokeRole", { name: "root", role: "r" }, notNow("role is not granted to the user"));
  await refused("RoleGrantPermission", { name: "r" }, invalid("permission not given"));
  const notGranted = notNow("permission is not granted to the role");
  await refused("RoleRevokePermission", { role: "r", key: "k" }, notGranted);

  await done("UserGrantRole", { user: "root", role: "root" });
  await done("AuthEnable");
  metadata.set("token", (await done("Authenticate", ROOT)).token);
  await refused("UserDelete", { name: "root" }, invalid("invalid auth management"));
});

test("a JSON Web Token from before a change of users is told that it is old", async (context) => {
  const privateKey = Buffer.alloc(32, "s");
  const tokens = new JwtTokens({ method: "HS256", privateKey, publicKey: undefined, lifeSeconds: 300 });
  const { client } = await startGateway(context, { tokens, bcryptCost: 4 });
  await client.unary(`${AUTH}/UserAdd`, ROOT);
  await client.unary(`${AUTH}/UserGrantRole`, { user: "root", role: "root" });
  await client.unary(`${AUTH}/AuthEnable`);
  const { token } = await client.unary(`${AUTH}/Authenticate`, ROOT);
  const root = { metadata: Metadata.fromHttp2Headers({ token }) };
  await client.unary(`${AUTH}/RoleAdd`, { name: "r" }, root);
  for (const path of [`${KV}/Range`, `${KV}/Put`])
    assert.deepEqual(
      await client.failure(path, { key: "k" }, root),
      invalid("revision of auth store is old"),
    );
});

test("what a learner does not do is refused in etcd's words", async (context) => {
  const { client, backend } = await startGateway(context);
  backend.failWith = "learner";
  const failure = await client.failure(`${AUTH}/RoleAdd`, { name: "r" });
  assert.deepEqual(failure, notNow("rpc not supported for learner"));
});
