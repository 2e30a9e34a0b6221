/**
 * Random calls of etcd's Auth service, for few users and roles. All passwords are the same, so that nobody is wrong: who is
 * wrong too often has to wait at KmMR.
 */
import type { Prng } from "../../src/base/prng.ts";
import type { SymbolicMessage } from "./operation.ts";
import type { CallName } from "./rpcs.ts";

export const PASSWORD = "pw";
/** Calls are made as one of them; of "nobody" no token is sent. */
export const CALLERS: readonly string[] = ["alice", "alice", "bob", "nobody"];
const USERS = ["root", "alice", "alice", "bob", "nobody", "\u00e4\u20ac"];
const ROLES = ["root", "r1", "r1", "r2", "r3"];

interface AuthCall {
  readonly rpc: CallName;
  readonly request: SymbolicMessage;
}

export class AuthGenerator {
  /** The last permission that was asked for: by chance hardly one is met that a role has. */
  #granted: SymbolicMessage = {};

  /** `key` is one that other operations are about. */
  next(random: Prng, key: string): AuthCall {
    // Of one key always the same: a role of etcd can have a range twice where others begin with the same key.
    const interval = { key, range_end: ["", "\0", `${key}\xff`, "z"][key.length % 4]! };
    const name = random.chance(0.02) ? "" : random.pick(USERS);
    // Root has to be able to call again.
    const hasPassword = name === "root" || random.chance(0.9);
    const role = random.chance(0.02) ? "" : random.pick(ROLES);
    const calls: readonly (readonly [number, CallName, SymbolicMessage])[] = [
      [6, "userAdd", hasPassword ? { name, password: PASSWORD } : { name, options: { no_password: true } }],
      [1, "userDelete", { name }],
      [0.5, "userChangePassword", { name, password: PASSWORD }],
      [2, "userGet", { name }],
      [1, "userList", {}],
      [2, "userGrantRole", { user: "root", role: "root" }],
      [5, "userGrantRole", { user: name, role }],
      [2, "userRevokeRole", { name, role }],
      [4, "roleAdd", { name: role }],
      [0.5, "roleDelete", { role }],
      [2, "roleGet", { role }],
      [1, "roleList", {}],
      [8, "roleGrantPermission", { name: role, perm: { permType: random.below(3), ...interval } }],
      [0.1, "roleGrantPermission", { name: role }],
      [1, "roleRevokePermission", { role, ...interval }],
      [2, "roleRevokePermission", this.#granted],
      [6, "authenticate", { name, password: PASSWORD }],
      [1, "authStatus", {}],
      [3, "authEnable", {}],
      [1, "authDisable", {}],
    ];
    let point = (random.u32() / 0x100000000) * calls.reduce((sum, [weight]) => sum + weight, 0);
    const [, rpc, request] = calls.find(([weight]) => (point -= weight) < 0) ?? calls[0]!;
    if (rpc === "roleGrantPermission") this.#granted = { role, ...interval };
    return { rpc, request };
  }
}
