/**
 * Messages and log records of one view among those of others. What belongs to the first view stands as it is. The rest is
 * behind a mark with which no message and no record begins.
 */

import { DecodeError, Reader, Writer } from "../base/codec.ts";
import type { Hasher } from "../base/crypto.ts";
import { ANNOUNCED_VIEWS_MAX, VIEW_CHANGE_SIZE_MAX_BYTES } from "../base/limits.ts";
import { encodeLogEntry } from "../consensus/log-records.ts";
import { decodeMessage, type Message } from "../consensus/messages.ts";
import { valueDigest } from "../consensus/value.ts";
import { readSigned, type SignedChange, writeSigned } from "./signed-change.ts";

const FIRST_VIEW = 1;
const Mark = { later: 0xff, announcement: 0xfe, ending: 0xfd } as const;
const scratch = new Writer(1024);

export type Envelope =
  /** A message or record of this view; `bytes` are a part of what was given. */
  | { readonly type: "ofView"; readonly viewId: number; readonly bytes: Uint8Array }
  /** A message: what the operators signed since the view of the receiver, up to that in which the sender is. */
  | { readonly type: "announcement"; readonly changes: readonly SignedChange[] }
  /** A record: this view has begun, and the bytes are a message, of the view before, that shows how that ended. */
  | { readonly type: "ending"; readonly viewId: number; readonly bytes: Uint8Array };

/** Whether these are plain bytes of the first view, as nearly always. */
export function isPlain(bytes: Uint8Array): boolean {
  return bytes[0]! < Mark.ending;
}

export function wrap(viewId: number, bytes: Uint8Array): Uint8Array {
  if (viewId === FIRST_VIEW) return bytes;
  return scratch.u8(Mark.later).u32(viewId).raw(bytes).finishShared();
}

export function wrapAnnouncement(changes: readonly SignedChange[]): Uint8Array {
  return scratch.u8(Mark.announcement).list(changes, writeSigned).finish();
}

export function wrapEnding(viewId: number, bytes: Uint8Array): Uint8Array {
  return scratch.u8(Mark.ending).u32(viewId).raw(bytes).finish();
}

/** Throws DecodeError. */
export function unwrap(bytes: Uint8Array): Envelope {
  const mark = bytes[0]!;
  if (isPlain(bytes)) return { type: "ofView", viewId: FIRST_VIEW, bytes };
  const r = new Reader(bytes, 1);
  if (mark === Mark.announcement) {
    const changes = r.list(ANNOUNCED_VIEWS_MAX, (from) => readSigned(from, VIEW_CHANGE_SIZE_MAX_BYTES));
    r.end();
    return { type: "announcement", changes };
  }
  const viewId = r.u32();
  if (mark === Mark.later && viewId <= FIRST_VIEW) throw new DecodeError("no later view");
  return { type: mark === Mark.later ? "ofView" : "ending", viewId, bytes: bytes.subarray(r.position) };
}

type End = Extract<Message, { type: "decisions" }>;

function endOf(ending: Uint8Array): End {
  const message = decodeMessage(ending);
  if (message.type !== "decisions") throw new DecodeError("no end of a view");
  return message;
}

/** The record of the last decision of a view, from how that ended. */
export function certifiedEnd(ending: Uint8Array): Uint8Array {
  const { certificate, instances } = endOf(ending);
  return encodeLogEntry({ type: "decision", certificate, body: instances[0]! }).slice();
}

/** The same for the next view, in which nobody has signed it yet, and its instance. */
export function unsignedEnd(hasher: Hasher, ending: Uint8Array): { cid: number; record: Uint8Array } {
  const { first: cid, instances } = endOf(ending);
  const body = instances[0]!;
  const certificate = { cid, regency: 1, digest: valueDigest(hasher, body.value), accepts: [] };
  return { cid, record: encodeLogEntry({ type: "decision", certificate, body }).slice() };
}
