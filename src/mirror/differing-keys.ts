/** Which keys of an etcd are not as in the store. */
import { setImmediate as nextTurn } from "node:timers/promises";
import { equalBytes, fromByteString } from "../base/bytes.ts";
import type { EtcdClient } from "../client/etcd-client.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { rangeOf } from "../store/range-request.ts";
import type { Store } from "../store/store.ts";
import type { KeyValue } from "../store/types.ts";

/** Enough to know where to look. */
const NAMED_MAX = 10;
/** More than a key of Kubernetes mostly has. */
const NAME_LENGTH_MAX = 400;
/** etcd tells a watch of the past within 100 ms. */
const WATCH_TIMEOUT_MS = 10_000;

/** The first of them at a revision, by name. Throws CallError, and StoreError where a compaction comes between. */
export async function differingKeys(client: EtcdClient, store: Store, revision: number): Promise<string[]> {
  const found: string[] = [];
  const reading = store.rangeInParts(rangeOf("\0", "\0", { revision }));
  for (let from = "\0"; found.length < NAMED_MAX; await nextTurn()) {
    const { done, value } = reading.next();
    if (done !== true && value.kvs.length === 0) continue;
    // etcd counts all keys up to the end, whatever the limit.
    const end = done === true ? "\0" : `${value.kvs.at(-1)!.key}\0`;
    found.push(...(await differingBetween(client, from, end, revision, value.kvs)));
    if (done === true) break;
    from = end;
  }
  return found.slice(0, NAMED_MAX);
}

async function differingBetween(
  client: EtcdClient,
  key: string,
  end: string,
  revision: number,
  own: readonly KeyValue[],
): Promise<string[]> {
  // One more shows a key that should not be there.
  const request = { key, range_end: end, limit: own.length + 1, revision };
  const { kvs = [], more = false } = await client.call(rpcs.range, request);
  const theirs = new Map(kvs.map((kv) => [kv.key ?? "", kv]));
  const isSame = (kv: KeyValue) => {
    const other = theirs.get(kv.key);
    return (
      other?.mod_revision === kv.modRevision &&
      other.create_revision === kv.createRevision &&
      other.version === kv.version &&
      (other.lease ?? 0n) === kv.lease &&
      equalBytes(fromByteString(other.value ?? ""), kv.value)
    );
  };
  const seen = more ? own.filter((kv) => kv.key <= kvs.at(-1)!.key!) : own;
  const differing = seen.filter((kv) => !isSame(kv)).map((kv) => kv.key);
  for (const kv of own) theirs.delete(kv.key);
  return [...differing, ...theirs.keys()];
}

/** The first keys that were put or deleted there in a revision; none where that is compacted. Throws CallError. */
export async function keysChangedIn(client: EtcdClient, revision: number): Promise<string[]> {
  const all = { key: "\0", range_end: "\0", start_revision: revision, fragment: true };
  const answers = client.follow(rpcs.watch, { create_request: all }, AbortSignal.timeout(WATCH_TIMEOUT_MS));
  for await (const { events = [], canceled = false } of answers) {
    if (events.length === 0 && !canceled) continue;
    const ofIt = events.filter(({ kv }) => kv?.mod_revision === revision);
    return ofIt.slice(0, NAMED_MAX).map(({ kv }) => kv?.key ?? "");
  }
  return [];
}

/** For a line of the log. */
export function namesOf(keys: readonly string[]): string {
  const cut = (key: string) => (key.length > NAME_LENGTH_MAX ? `${key.slice(0, NAME_LENGTH_MAX)}...` : key);
  return keys.map((key) => cut(key).replace(/\p{Cc}/gu, "?")).join(", ");
}
