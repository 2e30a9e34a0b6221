/** Which parts of a state each peer has been given lately (state-server.ts). A correct one needs each once, unless it is lost. */
import { toByteString } from "../base/bytes.ts";
import { STATE_PART_SIZE_BYTES } from "../base/limits.ts";
import type { TransferRequest } from "../store/state-transfer.ts";
import type { Store } from "../store/store.ts";
import { encodeRequest, keyOf } from "./state-requests.ts";

/** After so long a peer may need a whole state again. */
const REMEMBERED_MS = 60_000;

export class GivenParts {
  readonly #store: Store;
  readonly #byPeer = new Map<number, { readonly sinceMs: number; readonly names: Set<string> }>();

  constructor(store: Store) {
    this.#store = store;
  }

  /** Notes a part of the kept checkpoint, which is that of `cid`; false where the peer has had it. */
  add(to: number, cid: number, request: TransferRequest, monotonicMs: number): boolean {
    for (const [peer, { sinceMs }] of this.#byPeer)
      if (monotonicMs - sinceMs >= REMEMBERED_MS) this.#byPeer.delete(peer);
    const given = this.#byPeer.get(to) ?? { sinceMs: monotonicMs, names: new Set() };
    this.#byPeer.set(to, given);
    const name = this.#nameOf(cid, request);
    if (given.names.has(name)) return false;
    given.names.add(name);
    return true;
  }

  /** Most chunks are the same in the next checkpoint, and an offset that is a little further makes no other part. */
  #nameOf(cid: number, request: TransferRequest): string {
    const hash = request.type === "chunkPart" ? this.#store.chunkHash(request.chunk) : undefined;
    if (request.type !== "chunkPart" || hash === undefined) return `${cid} ${keyOf(encodeRequest(request))}`;
    return `${toByteString(hash)}${Math.floor(request.offsetBytes / STATE_PART_SIZE_BYTES)}`;
  }
}
