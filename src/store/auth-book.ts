/**
 * Users and roles as etcd has them, by the rules of its auth store: rows of the replicated state, all of them in memory,
 * too. Where nothing was ever changed there are none, and nobody is asked who they are.
 */

import { DecodeError, Reader, Writer } from "../base/codec.ts";
import {
  AUTH_NAME_SIZE_MAX_BYTES,
  AUTH_SIZE_MAX_BYTES,
  ROLE_SIZE_MAX_BYTES,
  USER_SIZE_MAX_BYTES,
} from "../base/limits.ts";
import { type Access, AccessCache } from "./auth-access.ts";
import { type AuthChange, type Permission, readPermission, writePermission } from "./auth-change.ts";
import { sorted } from "./auth-order.ts";
import { grantsAnything, isRange } from "./key-ranges.ts";
import { type Rows, RowTable } from "./rows.ts";
import { StoreErrorCode } from "./types.ts";

/** The one who may do everything, and the role that says so. */
export const ROOT = "root";

/** Who asks for something, as the master that was asked has found out. */
export interface Caller {
  readonly name: string;
  /** Revision of users and roles at which that was found out; 0 for somebody who did not say who they are. */
  readonly authRevision: number;
}

export const NOBODY: Caller = { name: "", authRevision: 0 };

export interface User {
  readonly row: number;
  readonly name: string;
  readonly hasPassword: boolean;
  readonly passwordHash: Uint8Array;
  /** Sorted. */
  readonly roles: readonly string[];
  /** Auth revision that gave them their password. */
  readonly since: number;
}

export interface Role {
  readonly row: number;
  readonly name: string;
  /** By their keys. */
  readonly permissions: readonly Permission[];
}

/** All that a book holds. */
export interface AuthContent extends Pick<AuthBook, "isEnabled" | "revision"> {
  readonly users: readonly Omit<User, "row" | "since">[];
  readonly roles: readonly Omit<Role, "row">[];
}

const Kind = { state: 0, user: 1, role: 2 } as const;

export class AuthBook {
  readonly #rows: Rows;
  readonly #users = new Map<string, User>();
  readonly #roles = new Map<string, Role>();
  /** By row. */
  readonly #sizesBytes = new Map<number, number>();
  #sizeBytes = 0;
  /** What users may do, worked out when they first ask after a change. */
  readonly #access = new AccessCache(AUTH_SIZE_MAX_BYTES);
  /** 0 while there is no row. */
  #stateRow = 0;
  #isEnabled = false;
  #revision = 1;
  #disabledAt = 0;

  constructor(rows: Rows) {
    this.#rows = rows;
  }

  /** Whether clients have to say who they are. */
  get isEnabled(): boolean {
    return this.#isEnabled;
  }

  /** etcd's auth revision: how often users and roles were changed, and 1. */
  get revision(): number {
    return this.#revision;
  }

  /** What all of it takes. */
  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /** What the roles of a user take, together: it has to be read anew after each change. */
  rolesSizeBytes(name: string): number {
    let sizeBytes = 0;
    for (const role of this.#users.get(name)?.roles ?? []) {
      const row = this.#roles.get(role)?.row;
      if (row !== undefined) sizeBytes += this.#sizesBytes.get(row)!;
    }
    return sizeBytes;
  }

  user(name: string): User | undefined {
    return this.#users.get(name);
  }

  role(name: string): Role | undefined {
    return this.#roles.get(name);
  }

  /** By name, in no order. A change replaces an entry, and leaves the old one as it was. */
  get all(): { readonly users: ReadonlyMap<string, User>; readonly roles: ReadonlyMap<string, Role> } {
    return { users: this.#users, roles: this.#roles };
  }

  /** Sorted by name. */
  users(): User[] {
    return sorted(this.#users);
  }

  /** Sorted by name. */
  roles(): Role[] {
    return sorted(this.#roles);
  }

  /** Whether who showed the user's password at this auth revision is still taken for them. */
  isCurrent(name: string, authRevision: number): boolean {
    const user = this.#users.get(name);
    return user !== undefined && authRevision >= Math.max(user.since, this.#disabledAt);
  }

  // What callers may do. Undefined where they may; all is allowed while nobody is asked who they are.

  mayRead(caller: Caller, key: string, rangeEnd: string): StoreErrorCode | undefined {
    return this.#mayUse(caller, "read", key, rangeEnd);
  }

  mayWrite(caller: Caller, key: string, rangeEnd: string): StoreErrorCode | undefined {
    return this.#mayUse(caller, "write", key, rangeEnd);
  }

  #mayUse(
    { name, authRevision }: Caller,
    kind: "read" | "write",
    key: string,
    rangeEnd: string,
  ): StoreErrorCode | undefined {
    if (!this.#isEnabled) return undefined;
    if (authRevision === 0) return StoreErrorCode.userEmpty;
    if (authRevision < this.#revision) return StoreErrorCode.authOldRevision;
    const access = this.#accessOf(name);
    const isAllowed = access?.isRoot === true || access?.[kind].includes({ key, rangeEnd }) === true;
    return isAllowed ? undefined : StoreErrorCode.permissionDenied;
  }

  /** Whether it is somebody with the role root. */
  mayAdminister({ name }: Caller): StoreErrorCode | undefined {
    if (!this.#isEnabled) return undefined;
    if (name === "") return StoreErrorCode.userEmpty;
    const user = this.#users.get(name);
    if (user === undefined) return StoreErrorCode.userNotFound;
    return user.roles.includes(ROOT) ? undefined : StoreErrorCode.permissionDenied;
  }

  #accessOf(name: string): Access | undefined {
    const known = this.#access.get(name);
    const user = this.#users.get(name);
    if (known !== undefined || user === undefined) return known;
    if (user.roles.includes(ROOT)) return this.#access.add(name, true, [], 0);
    const permissions = user.roles.map((role) => this.#roles.get(role)?.permissions ?? []);
    return this.#access.add(name, false, permissions, this.rolesSizeBytes(name));
  }

  // Changes

  /** Executes a change; gives why it changes nothing, if it does not. */
  change(change: AuthChange): StoreErrorCode | undefined {
    switch (change.type) {
      case "enable":
        return this.#enable();
      case "disable":
        if (this.#isEnabled) this.#changed(false);
        return undefined;
      case "addUser": {
        const { name, hasPassword, passwordHash } = change;
        if (name === "") return StoreErrorCode.userEmpty;
        if (this.#users.has(name)) return StoreErrorCode.userExists;
        return this.#putUser({ name, hasPassword, passwordHash, roles: [] }, this.#revision + 1);
      }
      case "addRole":
        if (change.name === "") return StoreErrorCode.roleEmpty;
        if (this.#roles.has(change.name)) return StoreErrorCode.roleExists;
        return this.#putRole(change.name, []);
      case "deleteUser":
      case "changePassword":
      case "grantRole":
      case "revokeRole":
        return this.#changeUser(change);
      case "deleteRole":
      case "grantPermission":
      case "revokePermission":
        return this.#changeRole(change);
    }
  }

  /** Into an empty book: all that another one held, with its revision. Gives why not; then the book is of no use. */
  restore({ isEnabled, revision, users, roles }: AuthContent): StoreErrorCode | undefined {
    const refusals = [
      ...roles.map(({ name, permissions }) => this.#putRole(name, permissions.filter(grantsAnything))),
      ...users.map((user) => this.#putUser(user, revision)),
    ];
    const isChanged = refusals.length > 0 || revision > this.#revision;
    [this.#isEnabled, this.#revision] = [isEnabled, revision];
    if (isChanged) this.#putState();
    return refusals.find((refusal) => refusal !== undefined);
  }

  #enable(): StoreErrorCode | undefined {
    if (this.#isEnabled) return undefined;
    const root = this.#users.get(ROOT);
    if (root === undefined) return StoreErrorCode.rootUserNotExist;
    if (!root.roles.includes(ROOT)) return StoreErrorCode.rootRoleNotExist;
    this.#isEnabled = true;
    this.#putState();
    return undefined;
  }

  #changeUser(
    change: Extract<AuthChange, { type: "deleteUser" | "changePassword" | "grantRole" | "revokeRole" }>,
  ): StoreErrorCode | undefined {
    const { type, name } = change;
    const isRootsRole = type === "revokeRole" && change.role === ROOT;
    if (this.#isEnabled && name === ROOT && (type === "deleteUser" || isRootsRole)) {
      return StoreErrorCode.invalidAuthManagement;
    }
    const user = this.#users.get(name);
    if (user === undefined) return StoreErrorCode.userNotFound;
    switch (type) {
      case "deleteUser":
        this.#users.delete(name);
        this.#delete(user.row);
        this.#changed();
        return undefined;
      case "changePassword": {
        const passwordHash = user.hasPassword ? change.passwordHash : user.passwordHash;
        return this.#putUser({ ...user, passwordHash }, this.#revision + 1);
      }
      case "grantRole": {
        const { role } = change;
        if (role !== ROOT && !this.#roles.has(role)) return StoreErrorCode.roleNotFound;
        if (user.roles.includes(role)) return undefined;
        return this.#putUser({ ...user, roles: [...user.roles, role].sort() });
      }
      case "revokeRole":
        if (!user.roles.includes(change.role)) return StoreErrorCode.roleNotGranted;
        return this.#putUser(without(user, change.role));
    }
  }

  #changeRole(
    change: Extract<AuthChange, { type: "deleteRole" | "grantPermission" | "revokePermission" }>,
  ): StoreErrorCode | undefined {
    const { type, name } = change;
    if (type === "deleteRole" && this.#isEnabled && name === ROOT)
      return StoreErrorCode.invalidAuthManagement;
    if (type === "grantPermission" && !isRange(change.permission))
      return StoreErrorCode.invalidAuthManagement;
    const role = this.#roles.get(name);
    if (role === undefined) return StoreErrorCode.roleNotFound;
    if (type === "deleteRole") {
      this.#roles.delete(name);
      this.#delete(role.row);
      for (const user of this.#users.values()) {
        if (user.roles.includes(name)) this.#write(user.row, without(user, name));
      }
      this.#changed();
      return undefined;
    }
    const { key, rangeEnd } = type === "grantPermission" ? change.permission : change;
    const others = role.permissions.filter((each) => each.key !== key || each.rangeEnd !== rangeEnd);
    const isNew = others.length === role.permissions.length;
    if (type === "revokePermission") {
      return isNew ? StoreErrorCode.permissionNotGranted : this.#putRole(name, others);
    }
    if (!isNew) {
      const changed = role.permissions.map((each) =>
        each.key === key && each.rangeEnd === rangeEnd ? change.permission : each,
      );
      return this.#putRole(name, changed);
    }
    const at = others.findIndex((each) => each.key > key);
    return this.#putRole(name, others.toSpliced(at < 0 ? others.length : at, 0, change.permission));
  }

  // Rows

  #putUser(user: Omit<User, "row" | "since">, since?: number): StoreErrorCode | undefined {
    const before = this.#users.get(user.name);
    return this.#put(before, { ...user, since: since ?? before!.since });
  }

  #putRole(name: string, permissions: readonly Permission[]): StoreErrorCode | undefined {
    return this.#put(this.#roles.get(name), { name, permissions });
  }

  #put(
    before: User | Role | undefined,
    entry: Omit<User, "row"> | Omit<Role, "row">,
  ): StoreErrorCode | undefined {
    const sizeBytes = encode(entry).length;
    const grownBytes = sizeBytes - (before === undefined ? 0 : this.#sizesBytes.get(before.row)!);
    const isLong = entry.name.length > AUTH_NAME_SIZE_MAX_BYTES;
    const rowMaxBytes = "roles" in entry ? USER_SIZE_MAX_BYTES : ROLE_SIZE_MAX_BYTES;
    const isFull = isLong || sizeBytes > rowMaxBytes || this.#sizeBytes + grownBytes > AUTH_SIZE_MAX_BYTES;
    // What becomes smaller always can.
    if (isFull && grownBytes > 0) return StoreErrorCode.authFull;
    this.#write(before?.row ?? this.#rows.nextNumber(RowTable.auth), entry);
    this.#changed();
    return undefined;
  }

  #write(row: number, entry: Omit<User, "row"> | Omit<Role, "row">): void {
    this.#putRow(row, encode(entry));
    if ("roles" in entry) this.#users.set(entry.name, { ...entry, row });
    else this.#roles.set(entry.name, { ...entry, row });
  }

  /** Counts the change. */
  #changed(isEnabled = this.#isEnabled): void {
    this.#revision++;
    if (this.#isEnabled && !isEnabled) this.#disabledAt = this.#revision;
    this.#isEnabled = isEnabled;
    this.#putState();
  }

  #putState(): void {
    this.#access.clear();
    if (this.#stateRow === 0) this.#stateRow = this.#rows.nextNumber(RowTable.auth);
    const writer = new Writer(32).u8(Kind.state).boolean(this.#isEnabled);
    this.#putRow(this.#stateRow, writer.u53(this.#revision).u53(this.#disabledAt).finish());
  }

  #putRow(row: number, value: Uint8Array): void {
    this.#rows.put(row, value);
    this.#count(row, value.length);
  }

  #delete(row: number): void {
    this.#rows.delete(row);
    this.#count(row, 0);
    this.#sizesBytes.delete(row);
  }

  #count(row: number, sizeBytes: number): void {
    this.#sizeBytes += sizeBytes - (this.#sizesBytes.get(row) ?? 0);
    this.#sizesBytes.set(row, sizeBytes);
  }

  /** Reads all rows. Throws DecodeError. */
  load(): void {
    for (const each of [this.#users, this.#roles, this.#sizesBytes, this.#access]) each.clear();
    [this.#isEnabled, this.#revision, this.#disabledAt] = [false, 1, 0];
    [this.#stateRow, this.#sizeBytes] = [0, 0];
    for (const { number: row, value } of this.#rows.entries(RowTable.auth, 0, Number.POSITIVE_INFINITY)) {
      this.#count(row, value.length);
      const reader = new Reader(value);
      const kind = reader.u8();
      if (kind === Kind.state) {
        this.#stateRow = row;
        this.#isEnabled = reader.boolean();
        [this.#revision, this.#disabledAt] = [reader.u53(), reader.u53()];
      } else if (kind === Kind.user) {
        const name = reader.byteString();
        const [hasPassword, passwordHash] = [reader.boolean(), reader.copiedBytes()];
        const [since, roles] = [reader.u53(), reader.list(reader.remaining, (from) => from.byteString())];
        this.#users.set(name, { row, name, hasPassword, passwordHash, since, roles });
      } else if (kind === Kind.role) {
        const name = reader.byteString();
        this.#roles.set(name, { row, name, permissions: reader.list(reader.remaining, readPermission) });
      } else throw new DecodeError("neither a user nor a role");
      reader.end();
    }
  }
}

function encode(entry: Omit<User, "row"> | Omit<Role, "row">): Uint8Array {
  const writer = new Writer(128);
  if (!("roles" in entry)) {
    return writer.u8(Kind.role).byteString(entry.name).list(entry.permissions, writePermission).finish();
  }
  const { name, hasPassword, passwordHash, since, roles } = entry;
  writer.u8(Kind.user).byteString(name).boolean(hasPassword).bytes(passwordHash).u53(since);
  return writer.list(roles, (role, w) => w.byteString(role)).finish();
}

function without(user: User, role: string): User {
  return { ...user, roles: user.roles.filter((each) => each !== role) };
}
