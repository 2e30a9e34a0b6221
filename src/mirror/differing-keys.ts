/** Which keys of an etcd are not as in the store. */
import { equalBytes, fromByteString } from "../base/bytes.ts";
import type { EtcdClient } from "../client/etcd-client.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { rangeOf } from "../store/range-request.ts";
import type { Store } from "../store/store.ts";
import type { KeyValue } from "../store/types.ts";

/** Each may have a value of 1.5 MiB, and an answer 16. */
const KEYS_AT_ONCE = 8;
/** Enough to know where to look. */
const NAMED_MAX = 10;

/** The first of them, by name. */
export async function differingKeys(client: EtcdClient, store: Store, revision: number): Promise<string[]> {
  const found: string[] = [];
  for (let from = "\0"; found.length < NAMED_MAX; ) {
    const limit = KEYS_AT_ONCE;
    const own = store.range(rangeOf(from, "\0", { limit, revision }));
    const { kvs = [], more = false } = await client.call(rpcs.range, {
      key: from,
      // etcd counts all keys up to the end, whatever the limit.
      range_end: own.more ? `${own.kvs.at(-1)!.key}\0` : "\0",
      limit,
      revision,
    });
    const theirs = new Map(
      kvs.map(({ key = "", value = "", mod_revision = 0 }) => [key, { value, mod_revision }]),
    );
    const isSame = ({ key, value, modRevision }: KeyValue) => {
      const other = theirs.get(key);
      return (
        other !== undefined &&
        other.mod_revision === modRevision &&
        equalBytes(fromByteString(other.value), value)
      );
    };
    // Both pages are whole up to the lower one of their ends.
    const ends = [own.more ? own.kvs.at(-1)!.key : undefined, more ? kvs.at(-1)!.key! : undefined];
    const end = ends.filter((key) => key !== undefined).sort()[0];
    const isSeen = (key: string) => end === undefined || key <= end;
    const ownKeys = new Set(own.kvs.map(({ key }) => key));
    found.push(...own.kvs.filter((kv) => isSeen(kv.key) && !isSame(kv)).map(({ key }) => key));
    found.push(...[...theirs.keys()].filter((key) => isSeen(key) && !ownKeys.has(key)));
    if (end === undefined) break;
    from = `${end}\0`;
  }
  return found.slice(0, NAMED_MAX);
}
