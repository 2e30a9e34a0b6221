/** What one member asks of another's state, in bytes, and the replies. */
import { DecodeError, Reader, Writer } from "../base/codec.ts";
import { STATE_PART_SIZE_BYTES } from "../base/limits.ts";
import type { Message } from "../consensus/messages.ts";
import type { StateInstaller, TransferRequest } from "../store/state-transfer.ts";
import type { Store } from "../store/store.ts";

/** Records that are read in the time of one unit of work (consensus/work-budget.ts). */
export const SERVED_RECORDS_PER_UNIT = 100;

const KINDS = ["manifest", "node", "chunkPart"] as const;

/** A request by which its answer is known. */
export function keyOf(request: Uint8Array): string {
  return request.join();
}

export function encodeRequest(request: TransferRequest): Uint8Array {
  const w = new Writer(32).u8(KINDS.indexOf(request.type));
  if (request.type === "node") w.u8(request.level).u53(request.number);
  if (request.type === "chunkPart") w.u53(request.chunk).u53(request.offsetBytes);
  return w.finish();
}

/**
 * Asks for a part of no checkpoint. A member answers with the one that it keeps, and with an empty reply that repeats `round`: behind
 * its replies to all that it was asked before.
 */
export function rollCall(round = 0): Message {
  return { type: "stateRequest", cid: 0, request: encodeRequest({ type: "node", level: 0, number: round }) };
}

/** Undefined for bytes that are no request. */
export function decodeRequest(bytes: Uint8Array): TransferRequest | undefined {
  try {
    const r = new Reader(bytes);
    const type = KINDS[r.u8()];
    if (type === undefined) return undefined;
    const request: TransferRequest =
      type === "manifest"
        ? { type }
        : type === "node"
          ? { type, level: r.u8(), number: r.u53() }
          : { type, chunk: r.u53(), offsetBytes: r.u53() };
    r.end();
    return request;
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

/** That part of the checkpoint which the store keeps; undefined where it has no such part. */
export function replyTo(store: Store, request: TransferRequest): Uint8Array | undefined {
  switch (request.type) {
    case "manifest":
      return store.manifest();
    case "node":
      return store.node(request.level, request.number);
    case "chunkPart":
      return store.chunkPart(request.chunk, request.offsetBytes, STATE_PART_SIZE_BYTES);
  }
}

/** Throws TransferError for a reply that does not fit the certified root. */
export function takeReply(installer: StateInstaller, request: TransferRequest, reply: Uint8Array): void {
  switch (request.type) {
    case "manifest":
      installer.addManifest(reply);
      break;
    case "node":
      installer.addNode(request.level, request.number, reply);
      break;
    case "chunkPart":
      installer.addChunkPart(request.chunk, request.offsetBytes, reply, STATE_PART_SIZE_BYTES);
      break;
  }
}
