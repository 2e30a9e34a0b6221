/**
 * Whoever may write in the queue of a lock can make a key of a megabyte. Those who wait for that one should not have to keep it, nor be woken
 * by others that begin alike: so their watchers know it by a *mark*. etcd's API has no field for that, and no client can ask for it.
 */
import { hash } from "node:crypto";
import { fromByteString, toByteString } from "../../base/bytes.ts";
import type { StreamCall, UnaryCall } from "../../grpc/server/method.ts";

/** Only longer keys are known by marks. */
export const UNMARKED_LENGTH_MAX = 256;

/** Of inner calls whose watchers want only the key with this mark, of all in their range. */
export const MARKS: WeakMap<StreamCall, string> = new WeakMap();

/** Of inner calls whose ranges give keys `shortened` to heads of this length. */
export const HEAD_LENGTHS: WeakMap<UnaryCall, number> = new WeakMap();

/** The key, or of a longer one than this its head and then its mark. */
export function shortened(key: string, headLength: number): string {
  if (key.length <= headLength) return key;
  // By a copy: a part of a string keeps all of it.
  return toByteString(fromByteString(key.slice(0, headLength))) + markOf(key);
}

export function markOf(key: string): string {
  return hash("sha256", key);
}

/** What has a key; all clients share the same object. */
export interface Keyed {
  readonly key: string;
}

const OF_EVENTS = new WeakMap<Keyed, string>();

/** Hashed once, however many clients and watchers ask. */
export function markOfEvent(event: Keyed): string {
  const mark = OF_EVENTS.get(event) ?? markOf(event.key);
  OF_EVENTS.set(event, mark);
  return mark;
}
