/**
 * The queue that locks and elections are made of: a key for each who waits, on their lease, below a common name. Whoever
 * has the oldest one has the lock. The same keys as etcd's own clients make (client/v3/concurrency), so that both can wait
 * for each other.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { prefixEnd } from "../../base/bytes.ts";
import type { MessageOf } from "../../grpc/protobuf/message-type.ts";
import { BACKEND_STATUS, StatusError } from "../errors.ts";
import { type keyValue, type responseHeader, rpcs } from "../messages/etcd-api.ts";
import { UNMARKED_LENGTH_MAX } from "../watch/key-mark.ts";
import { complaint, type InnerClient, type RangeResponse } from "./inner-client.ts";

/** Of the lease of somebody who brings none. */
const LEASE_TTL_SECONDS = 60;
/** Promises and the watch of one who waits. */
const WAITING_SIZE_BYTES = 4096;
/** In hexadecimal, with a sign. */
const LEASE_NAME_LENGTH = 17;
/** Each reads the whole queue, and leases that end one by one could bring about any number. */
const LOOK_ROUNDS_MAX = 3;
const SORT_BY_CREATION = 2;
const ASCENDING = 1;
const DESCENDING = 2;
const COMPARE_CREATION = 1;
const COMPARE_MODIFICATION = 2;
const NO_PUTS = 0;
export const EVENT_DELETE = 1;

export type KeyValue = MessageOf<typeof keyValue.specs>;
export type Header = MessageOf<typeof responseHeader.specs>;

/**
 * A call waits so long before it takes a place over. A master that has stood still learns meanwhile that the caller has gone: the place
 * is then that of its retry at another master.
 */
const TAKE_OVER_PAUSE_MS = 50;

/** What stands in the queue for one who waits. */
export interface Place {
  readonly key: string;
  readonly lease: bigint;
  /** When it was made. */
  readonly revision: number;
  /** Of the change by which this call took it; a later one with the same lease takes it over. */
  readonly header: Header;
  /** Whether an earlier call has made it. */
  readonly isTakenOver: boolean;
}

/** The key before a place at the last look, if it is no longer than that of a place: others are not counted. */
interface Seen {
  before?: KeyValue | undefined;
}

/** What a call takes that waits in a queue: its name is in the prefix and in the key, too. */
export function waitingSizeBytes(requestSizeBytes: number): number {
  return WAITING_SIZE_BYTES + 3 * requestSizeBytes;
}

export function prefixOf(name: string): string {
  return `${name}/`;
}

/** Takes a place in the queue, or takes over the one that this lease has. */
export async function takePlace(
  client: InnerClient,
  name: string,
  lease: bigint,
  value: string,
): Promise<Place> {
  // Each place may have to be left again.
  if (client.undoings.areMany) throw new StatusError(BACKEND_STATUS.tooManyRequests);
  const own = await leaseOrNew(client, lease);
  const key = `${prefixOf(name)}${own.toString(16)}`;
  const isThere = await client.read({ key, count_only: true }, ({ count = 0 }) => count > 0);
  if (isThere) await sleep(TAKE_OVER_PAUSE_MS);
  // No transaction with a put in each branch: the value would count twice against the size of a request.
  const { header, prev_kv: there } = await client.ask(rpcs.put, { key, value, lease: own, prev_kv: true });
  const revision = there?.create_revision ?? header?.revision ?? 0;
  return { key, lease: own, revision, header: header!, isTakenOver: there !== undefined };
}

/** A place without a lease would keep all others waiting for ever: who brings none gets one. */
export async function leaseOrNew(client: InnerClient, lease: bigint): Promise<bigint> {
  if (lease !== 0n) return lease;
  const { ID } = await client.ask(rpcs.leaseGrant, { TTL: LEASE_TTL_SECONDS });
  if (client.isOver) throw complaint("context canceled");
  if (ID === undefined) throw complaint("no lease was granted");
  return ID;
}

/**
 * Waits until nobody is before this place, and gives the header of the look that showed it. Fails with `lost` when the
 * place is gone. Whoever fails, or went away, leaves the queue: all others would wait until the lease ends.
 */
export async function waitForTurn(
  client: InnerClient,
  name: string,
  place: Place,
  lost: string,
): Promise<Header> {
  let header: Header | undefined;
  const seen: Seen = {};
  try {
    header = await comeFirst(client, prefixOf(name), place, lost, seen);
    return header;
  } finally {
    if (header === undefined || client.isOver) await leave(client, prefixOf(name), place, seen);
  }
}

async function comeFirst(
  client: InnerClient,
  prefix: string,
  { key, revision }: Place,
  lost: string,
  seen: Seen,
): Promise<Header> {
  const lastTwo = {
    ...within(prefix),
    // A page may end early, but never before its second key.
    limit: 2,
    keys_only: true,
    sort_target: SORT_BY_CREATION,
    sort_order: DESCENDING,
    max_create_revision: revision,
  };
  // A function that waits keeps all that it has had in hand: keys of others stay in these two, which end.
  const look = ({ header, kvs = [] }: RangeResponse) => {
    const before = kvs.find((each) => each.key !== key);
    // One transaction can make several places: behind two others of its revision it is not seen.
    const own = kvs.find((each) => each.key === key) ?? kvs[1];
    // The lease may have ended meanwhile, and another place of the same name been taken.
    if (own?.create_revision !== revision) throw complaint(lost);
    seen.before = (before?.key?.length ?? 0) <= prefix.length + LEASE_NAME_LENGTH ? before : undefined;
    return { header: header!, watched: before && watchedFor(prefix, before.key ?? "") };
  };
  const moveUp = async (): Promise<Header | undefined> => {
    const { header, watched } = await client.read(lastTwo, look, headLengthOf(prefix));
    if (watched === undefined) return header;
    // Only this one: whoever comes later does not wake those that wait.
    await client.watch(
      { ...watched, start_revision: (header.revision ?? 0) + 1, filters: [NO_PUTS] },
      ({ events }) => events?.[0],
    );
    return undefined;
  };
  while (!client.isOver) {
    const header = await moveUp();
    if (header !== undefined) return header;
  }
  throw complaint("context canceled");
}

/** Gives the place up, unless a later call has it, or an earlier one may have been told that it is the first. */
async function leave(client: InnerClient, prefix: string, place: Place, seen: Seen): Promise<void> {
  const { key, header, revision, isTakenOver } = place;
  const isOwn = { key, target: COMPARE_MODIFICATION, mod_revision: header.revision ?? 0 };
  const success = [{ request_delete_range: { key } }];
  const older = { ...within(prefix), limit: 1, keys_only: true, max_create_revision: revision - 1 };
  await client.undo(async (ask) => {
    if (!isTakenOver) return ask({ compare: [isOwn], success });
    const leavesBehind = async (one: KeyValue) => {
      const isStillThere = isAsItWas({ key: one.key!, rev: one.create_revision! });
      return (await ask({ compare: [isOwn, isStillThere], success })).succeeded === true;
    };
    // At once where that can be: one that becomes the first meanwhile has to stay, and holds the lock until its lease ends.
    if (seen.before !== undefined && (await leavesBehind(seen.before))) return;
    return client.undoings.look(async () => {
      for (let round = 0; round < LOOK_ROUNDS_MAX; round++) {
        const { responses } = await ask({ compare: [isOwn], success: [{ request_range: older }] });
        const before = responses?.[0]?.response_range?.kvs?.[0];
        // To name a long key would have all masters order a megabyte for a call of a few bytes. Who made it can block the queue anyway.
        if (before === undefined || before.key!.length > headLengthOf(prefix)) return;
        if (await leavesBehind(before)) return;
      }
    });
  });
}

/** Gives what `use` makes of the oldest place, in the caller's turn. */
export function withFirst<Made>(
  client: InnerClient,
  prefix: string,
  use: (header: Header, kv: KeyValue | undefined) => Made,
): Promise<Made> {
  const oldest = { ...within(prefix), limit: 1, sort_target: SORT_BY_CREATION, sort_order: ASCENDING };
  return client.read(oldest, ({ header, kvs }) => use(header!, kvs?.[0]));
}

/** The condition that a key is the one that was made at this revision; without one that there is none. */
export function isAsItWas({ key = "", rev = 0 }: { readonly key?: string; readonly rev?: number }) {
  return { key, target: COMPARE_CREATION, create_revision: rev };
}

/** Longer keys of this queue are known by their marks. */
export function headLengthOf(prefix: string): number {
  return prefix.length + UNMARKED_LENGTH_MAX;
}

/**
 * What is watched to hear of a key in a queue. A long one is known by its mark, and the right to watch it by all that begin alike.
 *
 * @param key as `shortened` gives it
 */
export function watchedFor(
  prefix: string,
  key: string,
): { readonly key: string; readonly range_end?: string; readonly mark?: string } {
  const head = key.slice(0, headLengthOf(prefix));
  if (head.length === key.length) return { key };
  return { key: head, range_end: prefixEnd(head), mark: key.slice(head.length) };
}

/** All keys that begin so. */
export function within(prefix: string): { readonly key: string; readonly range_end: string } {
  // A slash is never the last character.
  return { key: prefix, range_end: `${prefix.slice(0, -1)}0` };
}
