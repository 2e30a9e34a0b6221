/** Users and roles as etcd keeps them in its database. */
import { isUtf8 } from "node:buffer";
import { encodeMessage } from "../../grpc/protobuf/message-type.ts";
import type { AuthBook } from "../../store/auth-book.ts";
import { authRole, authUser } from "../messages/auth-api.ts";
import type { Row } from "./bolt-format.ts";

/** An object and two buffers. */
const ROW_SIZE_BYTES = 300;

export interface AuthRows {
  readonly notes: readonly Row[];
  readonly users: readonly Row[];
  readonly roles: readonly Row[];
}

export function authRows(auth: AuthBook): AuthRows {
  const revision = Buffer.alloc(8);
  revision.writeBigUInt64BE(BigInt(auth.revision));
  const bytes = (text: string) => Buffer.from(text, "latin1");
  return {
    notes: [
      { key: bytes("authEnabled"), value: Buffer.from([Number(auth.isEnabled)]) },
      { key: bytes("authRevision"), value: revision },
    ],
    users: auth.users().map(({ name, hasPassword, passwordHash, roles: all }) => {
      // Only a lying master makes other names. With one of them among a user's, etcd panics at its start.
      const roles = all.filter((role) => isUtf8(bytes(role)));
      const password = Buffer.from(passwordHash).toString("latin1");
      const options = { no_password: !hasPassword };
      return { key: bytes(name), value: encodeMessage(authUser, { name, password, roles, options }) };
    }),
    roles: auth.roles().map(({ name, permissions }) => {
      const keyPermission = permissions.map(({ type, key, rangeEnd }) => {
        return { permType: type, key, range_end: rangeEnd };
      });
      return { key: bytes(name), value: encodeMessage(authRole, { name, keyPermission }) };
    }),
  };
}

/** The memory that they take, about. */
export function sizeOf(rows: readonly Row[]): number {
  return rows.reduce((sum, { key, value }) => sum + ROW_SIZE_BYTES + key.length + value.length, 0);
}
