/** Users and roles as etcd keeps them in its database. */
import { isUtf8 } from "node:buffer";
import { encodeMessage } from "../../grpc/protobuf/message-type.ts";
import type { AuthBook, Role, User } from "../../store/auth-book.ts";
import { sortedInParts } from "../../store/auth-order.ts";
import { authRole, authUser } from "../messages/auth-api.ts";
import type { Row } from "./bolt-format.ts";

/** An object and two buffers. */
const ROW_SIZE_BYTES = 300;
/** Rows that take so much are made between two pauses. */
const PART_SIZE_BYTES = 64 * 1024;

export interface AuthRows {
  readonly notes: readonly Row[];
  readonly users: readonly Row[];
  readonly roles: readonly Row[];
}

const bytes = (text: string) => Buffer.from(text, "latin1");

/** Of the book as it is at this call, whenever the parts are done. */
export function authRows(auth: AuthBook): Generator<void, AuthRows, void> {
  const revision = Buffer.alloc(8);
  revision.writeBigUInt64BE(BigInt(auth.revision));
  const notes = [
    { key: bytes("authEnabled"), value: Buffer.from([Number(auth.isEnabled)]) },
    { key: bytes("authRevision"), value: revision },
  ];
  return allRows(notes, [...auth.all.users.values()], [...auth.all.roles.values()]);
}

function* allRows(notes: Row[], users: User[], roles: Role[]): Generator<void, AuthRows, void> {
  return { notes, users: yield* rowsOf(users, encodeUser), roles: yield* rowsOf(roles, encodeRole) };
}

function* rowsOf<T extends User | Role>(
  entries: T[],
  encode: (entry: T) => Buffer,
): Generator<void, Row[], void> {
  const rows: Row[] = [];
  let partBytes = 0;
  for (const entry of yield* sortedInParts(entries)) {
    const value = encode(entry);
    rows.push({ key: bytes(entry.name), value });
    partBytes += ROW_SIZE_BYTES + value.length;
    if (partBytes < PART_SIZE_BYTES) continue;
    partBytes = 0;
    yield;
  }
  return rows;
}

function encodeUser({ name, hasPassword, passwordHash, roles: all }: User): Buffer {
  // Only a lying master makes other names. With one of them among a user's, etcd panics at its start.
  const roles = all.filter((role) => isUtf8(bytes(role)));
  const password = Buffer.from(passwordHash).toString("latin1");
  return encodeMessage(authUser, { name, password, roles, options: { no_password: !hasPassword } });
}

function encodeRole({ name, permissions }: Role): Buffer {
  const keyPermission = permissions.map(({ type, key, rangeEnd }) => {
    return { permType: type, key, range_end: rangeEnd };
  });
  return encodeMessage(authRole, { name, keyPermission });
}

/** The memory that its rows will take, about: a name is in both key and value. */
export function rowsSizeOf({ all, sizeBytes }: AuthBook): number {
  return ROW_SIZE_BYTES * (all.users.size + all.roles.size) + 2 * sizeBytes;
}
