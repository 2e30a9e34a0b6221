/** What users may do, all their roles together: worked out when they first ask after a change. */
import { type Permission, PermissionType } from "./auth-change.ts";
import { KeyRanges } from "./key-ranges.ts";

/** Those of each role. */
type Permissions = readonly (readonly Permission[])[];

/** Each half is worked out when it is needed: a read is not paid for, and its user may have 85,000 permissions. */
export class Access {
  readonly isRoot: boolean;
  readonly #permissions: Permissions;
  #read: KeyRanges | undefined;
  #write: KeyRanges | undefined;

  constructor(isRoot: boolean, permissions: Permissions) {
    this.isRoot = isRoot;
    this.#permissions = permissions;
  }

  get read(): KeyRanges {
    return (this.#read ??= this.#allBut(PermissionType.write));
  }

  get write(): KeyRanges {
    return (this.#write ??= this.#allBut(PermissionType.read));
  }

  #allBut(type: Permission["type"]): KeyRanges {
    const ranges: Permission[] = [];
    for (const ofRole of this.#permissions)
      for (const each of ofRole) if (each.type !== type) ranges.push(each);
    return new KeyRanges(ranges);
  }
}

/** Keeps it for as many as have so many bytes of roles: users together have far more permissions than there are. */
export class AccessCache {
  readonly #sizeMaxBytes: number;
  readonly #known = new Map<string, Access>();
  #sizeBytes = 0;

  constructor(sizeMaxBytes: number) {
    this.#sizeMaxBytes = sizeMaxBytes;
  }

  get(user: string): Access | undefined {
    return this.#known.get(user);
  }

  /** @param sizeBytes what the roles take that these permissions are of */
  add(user: string, isRoot: boolean, permissions: Permissions, sizeBytes: number): Access {
    const access = new Access(isRoot, permissions);
    if (this.#sizeBytes + sizeBytes > this.#sizeMaxBytes) this.clear();
    this.#sizeBytes += sizeBytes;
    this.#known.set(user, access);
    return access;
  }

  clear(): void {
    this.#known.clear();
    this.#sizeBytes = 0;
  }
}
