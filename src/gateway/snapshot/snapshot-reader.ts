/** What a snapshot of etcd holds, in the terms of the store. Files of etcd 3.4 to 3.7 have the same rows here, and so have KmMR's. */
import { decodeMessage, messageType } from "../../grpc/protobuf/message-type.ts";
import { messageShape, ProtoError, ProtoReader } from "../../grpc/protobuf/proto-reader.ts";
import type { AuthContent } from "../../store/auth-book.ts";
import type { RestoredChange, RestoredLease } from "../../store/restored-state.ts";
import { authRole, authUser } from "../messages/auth-api.ts";
import { alarmMember } from "../messages/etcd-api.ts";
import type { Row } from "./bolt-format.ts";
import { BoltFileError, BoltReader, type BoltSource } from "./bolt-reader.ts";

/** What is of the old cluster alone: its members, its version, how far its log was. */
const IGNORED_BUCKETS: readonly string[] = ["cluster", "members", "members_removed"];
const READ_BUCKETS: readonly string[] = ["alarm", "auth", "authRoles", "authUsers", "key", "lease", "meta"];

const PUT_KEY_SIZE_BYTES = 17;
/** etcdserverpb.AlarmType. */
const CORRUPT = 2;
/** leasepb.Lease. */
const leaseRow = messageType("Lease", { ID: [1, "id"], TTL: [2, "int64"], RemainingTTL: [3, "int64"] });
const KEY_VALUE = messageShape(
  "KeyValue",
  "Key",
  "CreateRevision",
  "ModRevision",
  "Version",
  "Value",
  "Lease",
);

export class SnapshotReader {
  readonly #file: BoltReader;
  /** Revisions below this one cannot be read; -1 where nothing was compacted. */
  readonly compactRevision: number;

  /** Throws BoltFileError. */
  constructor(source: BoltSource) {
    this.#file = new BoltReader(source);
    const { buckets } = this.#file;
    const unknown = buckets.find((name) => !READ_BUCKETS.includes(name) && !IGNORED_BUCKETS.includes(name));
    if (unknown !== undefined) {
      throw new BoltFileError(`it has a part ${JSON.stringify(unknown)}, which etcd 3.4 to 3.7 do not write`);
    }
    if (!buckets.includes("key"))
      throw new BoltFileError("it is a database of another program: it has no keys");
    // One that was begun goes on once the state is opened again.
    const compactions = ["finishedCompactRev", "scheduledCompactRev"].flatMap(
      (name) => this.#note("meta", name) ?? [],
    );
    this.compactRevision = Math.max(-1, ...compactions.map((value) => readPlace(value).revision));
  }

  /** Whether the cluster knew that its members did not hold the same. */
  get isCorrupt(): boolean {
    const rows = [...this.#file.rows("alarm")];
    return rows.some(({ key }) => decoding(() => decodeMessage(alarmMember, key)).alarm === CORRUPT);
  }

  /** All that is left of the history, in its order. Throws BoltFileError. */
  *changes(): Generator<RestoredChange, void, void> {
    for (const { key: place, value } of this.#file.rows("key")) {
      const { revision, sub } = readPlace(place);
      const isDeletion = place.length > PUT_KEY_SIZE_BYTES;
      // With such a row `etcdutl snapshot restore --bump-revision` says how far revisions are.
      if (value.length === 0) yield { type: "none", revision };
      else yield decoding(() => readChange(value, revision, sub, isDeletion));
    }
  }

  /** Throws BoltFileError. */
  *leases(): Generator<RestoredLease, void, void> {
    for (const { value } of this.#file.rows("lease")) {
      const {
        ID: id = 0n,
        TTL: ttlSeconds = 0,
        RemainingTTL,
      } = decoding(() => decodeMessage(leaseRow, value));
      yield { id, ttlSeconds, remainingSeconds: RemainingTTL ?? ttlSeconds };
    }
  }

  /** Users and roles. Throws BoltFileError. */
  users(): AuthContent {
    const revision = this.#note("auth", "authRevision");
    return {
      isEnabled: this.#note("auth", "authEnabled")?.[0] === 1,
      revision: revision === undefined ? 1 : readNumber(revision, 0),
      users: this.#rowsAs("authUsers", ({ value }) => {
        const { name = "", password = "", roles = [], options } = decodeMessage(authUser, value);
        const passwordHash = Buffer.from(password, "latin1");
        return { name, hasPassword: options?.no_password !== true, passwordHash, roles };
      }),
      roles: this.#rowsAs("authRoles", ({ value }) => {
        const { name = "", keyPermission = [] } = decodeMessage(authRole, value);
        const permissions = keyPermission.map(({ permType = 0, key = "", range_end: rangeEnd = "" }) => {
          if (permType < 0 || permType > 2) throw unknownPermission(name, permType, key, rangeEnd);
          return { type: permType as 0 | 1 | 2, key, rangeEnd };
        });
        return { name, permissions };
      }),
    };
  }

  /** Not from a map of all: a file may have thousands of keys that V8 hashes alike (base/bytes.ts). */
  #note(bucket: string, name: string): Buffer | undefined {
    const wanted = Buffer.from(name);
    let found: Buffer | undefined;
    for (const { key, value } of this.#file.rows(bucket)) if (key.equals(wanted)) found = value;
    return found;
  }

  #rowsAs<T>(bucket: string, read: (row: Row) => T): T[] {
    return [...this.#file.rows(bucket)].map((row) => decoding(() => read(row)));
  }
}

/** etcd stores whatever type it is given. */
function unknownPermission(role: string, type: number, key: string, rangeEnd: string): BoltFileError {
  const shown = (text: string) => `"${text.replace(/[^ -~]/g, "?")}"`;
  const range = rangeEnd === "" ? shown(key) : `${shown(key)} to ${shown(rangeEnd)}`;
  return new BoltFileError(
    `the role ${shown(role)} has a permission of the unknown type ${type} for ${range}: take it away in etcd ` +
      "(etcdctl role revoke-permission ROLE KEY [END]), and take another snapshot",
  );
}

function decoding<T>(decode: () => T): T {
  try {
    return decode();
  } catch (error) {
    if (error instanceof ProtoError) throw new BoltFileError(`a row cannot be read: ${error.message}`);
    throw error;
  }
}

/** Revision, "_", which change of it; "t" behind that marks a deletion. */
function readPlace(bytes: Buffer): { readonly revision: number; readonly sub: number } {
  const isDeletion = bytes.length === PUT_KEY_SIZE_BYTES + 1 && bytes[PUT_KEY_SIZE_BYTES] === 0x74;
  if ((bytes.length !== PUT_KEY_SIZE_BYTES && !isDeletion) || bytes[8] !== 0x5f) {
    throw new BoltFileError(`a row has no revision: ${bytes.toString("hex", 0, 32)}`);
  }
  return { revision: readNumber(bytes, 0), sub: readNumber(bytes, 9) };
}

function readNumber(bytes: Buffer, at: number): number {
  const value = bytes.length < at + 8 ? Number.NaN : Number(bytes.readBigUInt64BE(at));
  if (!Number.isSafeInteger(value)) throw new BoltFileError("a row has an impossible number");
  return value;
}

/** mvccpb.KeyValue; a deletion has the key alone. */
function readChange(bytes: Buffer, revision: number, sub: number, isDeletion: boolean): RestoredChange {
  const reader = new ProtoReader(bytes);
  let key = "";
  let value = bytes.subarray(0, 0);
  let [createRevision, modRevision, version] = [0, 0, 0];
  let lease = 0n;
  while (reader.at < reader.end) {
    const tag = reader.tag();
    if (tag === 0x0a) key = reader.byteString();
    else if (tag === 0x10) createRevision = reader.int64();
    else if (tag === 0x18) modRevision = reader.int64();
    else if (tag === 0x20) version = reader.int64();
    else if (tag === 0x2a) value = reader.view();
    else if (tag === 0x30) lease = reader.int64Exact();
    else reader.skip(tag, KEY_VALUE);
  }
  if (isDeletion) return { type: "delete", revision, sub, key };
  if (modRevision !== revision) throw new BoltFileError(`revision ${revision} holds a row of another one`);
  return { type: "put", revision, sub, key, createRevision, version, lease, value };
}
