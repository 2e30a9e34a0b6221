/** JSON Web Tokens, where both stores have the same key. */
import { generateKeyPairSync, type KeyObject, sign } from "node:crypto";
import { DONE, refused, type Steps, type Store } from "./scripted-pair.ts";

export const JWT_METHOD = "RS256";
const HEAD = { alg: JWT_METHOD, typ: "JWT" };
/** The default of both. */
const LIFE_SECONDS = 300;
const READ_WRITE = 2;
const INVALID = refused("UNAUTHENTICATED", "etcdserver: invalid auth token");
const TOO_OLD = refused("INVALID_ARGUMENT", "etcdserver: revision of auth store is old");
const DENIED = refused("PERMISSION_DENIED", "etcdserver: permission denied");

export function newJwtKey(): KeyObject {
  return generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey;
}

const encode = (part: object): string => Buffer.from(JSON.stringify(part)).toString("base64url");
const decode = (part: string): string => Buffer.from(part, "base64url").toString();
const nowSeconds = (): number => Math.floor(Date.now() / 1000);

function tokenOf(claims: object, key: KeyObject): string {
  const text = `${encode(HEAD)}.${encode(claims)}`;
  return `${text}.${sign("sha256", Buffer.from(text), key).toString("base64url")}`;
}

async function login(store: Store, name: string, password = "secret"): Promise<string> {
  return String((await store.must("authenticate", { name, password })).token);
}

async function addUsers(store: Store): Promise<void> {
  for (const name of ["root", "alice"]) {
    await store.must("userAdd", { name, password: "secret" });
    await store.must("roleAdd", { name });
    await store.must("userGrantRole", { user: name, role: name });
  }
  await store.must("roleGrantPermission", { name: "alice", perm: { permType: READ_WRITE, key: "hers" } });
  await store.must("authEnable", {});
}

/** The texts of both parts, and whether the token lives as long as it should. */
async function contents(store: Store): Promise<unknown> {
  const before = nowSeconds();
  const [head, claims] = (await login(store, "alice")).split(".", 2).map(decode);
  const { exp } = JSON.parse(claims!) as { readonly exp: number };
  const hasLife = exp >= before + LIFE_SECONDS && exp <= nowSeconds() + LIFE_SECONDS;
  return { head, claims: claims!.replace(`${exp}`, "0"), hasLife };
}

export async function tokens(steps: Steps, key: KeyObject): Promise<void> {
  /** A read and a write: they are checked in different places. */
  const use = async (name: string, token: string | undefined, expected: object): Promise<void> => {
    await steps.call(`range with ${name}`, "range", { key: "hers" }, expected, token);
    await steps.call(`put with ${name}`, "put", { key: "hers", value: name }, expected, token);
  };
  await steps.both(addUsers);
  await steps.call("login", "authenticate", { name: "alice", password: "secret" }, DONE);
  await steps.same("header and claims", contents, { head: JSON.stringify(HEAD), hasLife: true });
  const alice = await steps.both((store) => login(store, "alice"));
  const root = await login(steps.pair.etcd, "root");
  await steps.call("the auth revisions are equal", "authStatus", {}, DONE, root);
  await use("etcd's token", alice.etcd, DONE);
  await use("KmMR's token", alice.kmmr, DONE);
  await steps.call("a key that is not hers", "range", { key: "other" }, DENIED, alice.kmmr);
  await use("no token", undefined, refused("INVALID_ARGUMENT", "etcdserver: user name is empty"));

  const revision = Number((await steps.pair.etcd.must("authStatus", {}, root)).authRevision);
  const claims = { username: "alice", revision, exp: nowSeconds() + LIFE_SECONDS };
  const [head, , signature] = alice.etcd.split(".");
  await use("a token made here", tokenOf(claims, key), DONE);
  await use("an expired token", tokenOf({ ...claims, exp: nowSeconds() - 1 }, key), INVALID);
  await use("a token of another key", tokenOf(claims, newJwtKey()), INVALID);
  await use("changed claims", `${head}.${encode({ ...claims, username: "root" })}.${signature}`, INVALID);
  await use("alg none", `${encode({ ...HEAD, alg: "none" })}.${encode(claims)}.`, INVALID);
  await use("an old revision", tokenOf({ ...claims, revision: revision - 1 }, key), TOO_OLD);
  const early = tokenOf({ ...claims, revision: revision + 1 }, key);
  const isRead = async (store: Store) => (await store.ask("range", { key: "hers" }, early)).ok;
  await steps.differs("range with a future revision", "Users", isRead, { etcd: false, kmmr: true });
  await steps.call("put with a future revision", "put", { key: "hers" }, DONE, early);
  await use("an unknown user", tokenOf({ ...claims, username: "nobody" }, key), DENIED);

  for (const name of ["alice", "root"]) {
    await steps.call(`new password of ${name}`, "userChangePassword", { name, password: "new" }, DONE, root);
  }
  await use("a token from before the new password", alice.kmmr, TOO_OLD);
  await steps.call("root's old token still changes users", "roleAdd", { name: "late" }, DONE, root);
  await steps.call("the old password", "authenticate", { name: "alice", password: "secret" }, { ok: false });
  await use("a token for the new password", await login(steps.pair.kmmr, "alice", "new"), DONE);
}
