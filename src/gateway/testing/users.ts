/** A door with etcd's users switched on, and what it answers to those who may not. */
import type { TestContext } from "node:test";
import { Metadata } from "@grpc/grpc-js";
import type { Message } from "./client.ts";
import { type Fixture, startGateway } from "./fixture.ts";

export const AUTH = "/etcdserverpb.Auth";
export const DENIED = { code: 7, details: "etcdserver: permission denied" };
export const NOBODY = { code: 3, details: "etcdserver: user name is empty" };
export const BAD_TOKEN = { code: 16, details: "etcdserver: invalid auth token" };

/** Options of a call with this in its metadata. */
export function withToken(token: string, name = "token"): { metadata: Metadata } {
  const metadata = new Metadata();
  metadata.set(name, token);
  return { metadata };
}

/** A door with root and alice, who reads and writes what begins with "k", by their passwords. */
export async function withUsers(
  context: TestContext,
): Promise<Fixture & { login: (name: string) => Promise<string> }> {
  const fixture = await startGateway(context);
  const call = (method: string, request: Message = {}) => fixture.client.unary(`${AUTH}/${method}`, request);
  for (const name of ["root", "alice"]) await call("UserAdd", { name, password: `${name}'s` });
  await call("UserGrantRole", { user: "root", role: "root" });
  await call("RoleAdd", { name: "k" });
  await call("RoleGrantPermission", { name: "k", perm: { permType: 2, key: "k", range_end: "l" } });
  await call("UserGrantRole", { user: "alice", role: "k" });
  await call("AuthEnable");
  const login = async (name: string): Promise<string> => {
    return (await call("Authenticate", { name, password: `${name}'s` })).token;
  };
  return { ...fixture, login };
}
