/**
 * Requests that a client sends to all masters, to trust none of them: each hands its copy in, and the first that is decided is
 * done. The upper half of the first byte is 2, as it is 1 for operations of the cluster.
 *
 * Such a request is known by the hash of all that it says. So nobody can hand in another one in its place, and the name of
 * a client needs no key behind it (docs/protocol.md).
 */
import { readU32 } from "../base/bytes.ts";
import { DecodeError, Reader, Writer } from "../base/codec.ts";
import { decodeOperation, encodeOperation } from "../store/operation.ts";
import type { Operation } from "../store/types.ts";

/** The first rules of execution with such requests. */
export const BROADCAST_RULES = 3;
/** The first rules by which copies with and without a user are one request, whenever users are switched on or off. */
export const ANY_USER_RULES = 19;
/** What clients draw at random for each name anew: who can guess one can have its request done beforehand. */
export const CLIENT_ID_SIZE_BYTES = 16;

/** What tells a request from others that ask for the same. */
export interface RequestName {
  readonly client: Uint8Array;
  readonly number: number;
  /** By the client's clock, in milliseconds since 1970. */
  readonly sentAtMs: number;
}

export interface BroadcastRequest {
  readonly type: "broadcast";
  readonly name: RequestName;
  readonly operation: Operation;
}

const TAG = 0x20;
/** Behind the tag and the revision of users, which may differ between the masters that a client asks. */
const IDENTITY_AT = 9;
const CALLER_AT = IDENTITY_AT + CLIENT_ID_SIZE_BYTES + 17;
const NO_CALLER = new Writer(8).boolean(false).byteString("").finish();

export function isBroadcast(bytes: Uint8Array): boolean {
  return bytes[0] === TAG;
}

export function encodeBroadcast({ name, operation }: BroadcastRequest): Uint8Array {
  const caller = operation.type === "asUser" ? operation.caller : undefined;
  const asked = encodeOperation(operation.type === "asUser" ? operation.operation : operation);
  const writer = new Writer(asked.length + 64).u8(TAG).u53(caller?.authRevision ?? 0);
  writer.raw(name.client).u53(name.number).u53(name.sentAtMs);
  return writer
    .boolean(caller !== undefined)
    .byteString(caller?.name ?? "")
    .raw(asked)
    .finish();
}

/** The bytes that are the same in all copies of a request, and in no other one. */
export function identityOf(bytes: Uint8Array): Uint8Array {
  return bytes.subarray(IDENTITY_AT);
}

/** The same of the copy that a master makes while users are off, in parts. */
export function identityWithoutUser(bytes: Uint8Array): Uint8Array[] {
  return [bytes.subarray(IDENTITY_AT, CALLER_AT - 1), NO_CALLER, bytes.subarray(operationStartOf(bytes))];
}

/** Where the operation begins in the bytes of a request; at their end or behind it where they are none. */
export function operationStartOf(bytes: Uint8Array): number {
  return bytes.length < CALLER_AT + 4 ? bytes.length : CALLER_AT + 4 + readU32(bytes, CALLER_AT);
}

/** Throws DecodeError. */
export function decodeBroadcast(bytes: Uint8Array): BroadcastRequest {
  const reader = new Reader(bytes, 1);
  const authRevision = reader.u53();
  const client = reader.raw(CLIENT_ID_SIZE_BYTES);
  const name = { client, number: reader.u53(), sentAtMs: reader.u53() };
  const isOfUser = reader.boolean();
  const caller = { name: reader.byteString(), authRevision };
  const operation = decodeOperation(bytes.subarray(reader.position));
  if (operation.type === "asUser") throw new DecodeError("a request of two callers");
  if (isOfUser) return { type: "broadcast", name, operation: { type: "asUser", caller, operation } };
  if (authRevision !== 0 || caller.name !== "") throw new DecodeError("a caller where there is none");
  return { type: "broadcast", name, operation };
}
