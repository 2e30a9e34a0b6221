/**
 * Takes the last signed state from the masters, into a file: each part is checked before it is written, whichever master gave
 * it. While that goes on the masters may sign a newer one; then what has changed is taken again.
 */
import { setTimeout as delay } from "node:timers/promises";
import { equalBytes, toByteString, toHex } from "../base/bytes.ts";
import { DecodeError } from "../base/codec.ts";
import { CallError, EtcdClient } from "../client/etcd-client.ts";
import type { Membership } from "../consensus/membership.ts";
import { kmmrRpcs, SIGNED_PARTS_SIZE_BYTES } from "../gateway/messages/kmmr-api.ts";
import { REQUEST_FIELDS_MAX } from "../grpc/protobuf/proto-reader.ts";
import { BackupFileError, isChunk, type StoredChunk, signedCheckpoint } from "../node/backup/backup-file.ts";
import { NodeHasher } from "../node/crypto.ts";
import { encodeRequest } from "../replica/state-requests.ts";
import type { TransferRequest } from "../store/state-transfer.ts";
import {
  CHILD_SIZE_BYTES,
  type Child,
  decodeManifest,
  decodeMisc,
  decodeNode,
  NODE_CHILDREN,
  rootHash,
} from "../store/state-tree.ts";
import { BackupPace, BackupProgress } from "./backup-pace.ts";
import { CommandError } from "./exit-code.ts";
import type { Target } from "./target.ts";

const ASK_INTERVAL_MS = 50;
/** Masters sign one out of turn every ten seconds at most; of a large state that was changed much it takes a while. */
const SIGNED_WITHIN_MS = 300_000;
export const CALL_TIMEOUT_MS = 30_000;
const RANKED_WITHIN_MS = 3_000;
/** Parts that are asked for at a time. */
const REQUESTS_AT_ONCE = 4;
/** Small chunks are asked for together, up to this size: all writers wait while a master reads, hashes and sends an answer. */
const TOGETHER_MAX_BYTES = 256 * 1024;
/** Each is a field of the request, beside the instance. */
const TOGETHER_MAX = REQUEST_FIELDS_MAX - 1;
/** Half of what a master keeps of chunks that it has read: with more it reads and hashes a whole chunk again for each of its parts. */
const AT_ONCE_MAX_BYTES = 8 * 2 ** 20;
/** The masters sign the time with the state. This machine's clock may be off by so much. */
const CLOCK_OFF_MS = 5 * 60_000;
const TOO_FAST = "what it holds changes faster than it can be read: raise --rate-mib";
const hasher = new NodeHasher();

/** The state that is handed out is another one by now. */
class ReplacedError extends Error {
  override name = "ReplacedError";
}

export interface FetchOptions {
  readonly target: Target;
  readonly membership: Membership;
  /** Bytes in a second, beside what is written meanwhile (backup-pace.ts). */
  readonly rateBytes: number;
  /** Appends to the file; gives where it begins there. */
  readonly write: (bytes: Uint8Array) => number;
  readonly progress: (part: number) => void;
}

export interface FetchedState {
  readonly certificate: Uint8Array;
  readonly misc: Uint8Array;
  readonly chunks: readonly StoredChunk[];
  readonly root: Uint8Array;
  /** How many masters have signed that. */
  readonly signatures: number;
  /** The master that gave it, or the last of several. */
  readonly endpoint: string;
}

interface Tree extends Omit<FetchedState, "chunks" | "endpoint"> {
  readonly instance: number;
  readonly leaves: readonly Child[];
}

/** Throws CommandError where no master hands it out. */
export async function fetchSignedState(options: FetchOptions): Promise<FetchedState> {
  const { target } = options;
  const written = new Map<number, StoredChunk>();
  const problems: string[] = [];
  const clientOf = (endpoint: string) =>
    new EtcdClient(endpoint, target.tls, Math.max(target.timeoutMs, CALL_TIMEOUT_MS));
  // Each is held to the instance that it names itself: so a lie spoils the liar's turn alone.
  for (const endpoint of await byDuties(target.endpoints.map(clientOf))) {
    // Connected for its turn only: a liar would flood the thread in those of the others.
    const client = clientOf(endpoint);
    try {
      const { instance: after = 0 } = await client.call(kmmrRpcs.signState, {});
      if (after <= 0) throw new CallError("has no state signed now: try again");
      const { leaves, ...state } = await new Fetch(client, options, written).run(after);
      const chunks = leaves.map(({ number }) => written.get(number)!);
      return { ...state, chunks, endpoint };
    } catch (error) {
      const isOfMaster =
        error instanceof CallError || error instanceof BackupFileError || error instanceof DecodeError;
      if (!isOfMaster) throw error;
      problems.push(`  ${endpoint}: ${error.message}`);
    } finally {
      client.close();
    }
  }
  throw new CommandError(["no master hands out a signed state:", ...problems].join("\n"));
}

/** The leader late, for all wait for it; last those that do not say soon how they are. Closes the clients. */
async function byDuties(clients: readonly EtcdClient[]): Promise<string[]> {
  const known = await Promise.all(
    clients.map(async (client) => {
      try {
        const status = await Promise.race([
          client.status(),
          delay(RANKED_WITHIN_MS, undefined, { ref: false }),
        ]);
        return { client, rank: status === undefined ? 2 : status.leaderId === status.memberId ? 1 : 0 };
      } catch (error) {
        if (error instanceof CallError) return { client, rank: 2 };
        throw error;
      } finally {
        client.close();
      }
    }),
  );
  return known.sort((a, b) => a.rank - b.rank).map(({ client }) => client.endpoint);
}

class Fetch {
  readonly #client: EtcdClient;
  readonly #options: FetchOptions;
  readonly #written: Map<number, StoredChunk>;
  readonly #pace: BackupPace;
  readonly #progress = new BackupProgress();
  /** The children of the last whole tree's nodes and of all since, by their hashes: the next one has most of them, too. */
  #nodes = new Map<string, readonly Child[]>();
  /** Of the last round, as it was signed. */
  #cid = -1;
  #isOver = false;
  readonly #startedAtMs = performance.now();
  readonly #startedWallMs = Date.now();

  constructor(client: EtcdClient, options: FetchOptions, written: Map<number, StoredChunk>) {
    this.#client = client;
    this.#options = options;
    this.#written = written;
    this.#pace = new BackupPace(options.rateBytes);
  }

  async run(after: number): Promise<Tree> {
    while (!this.#progress.isHopeless) {
      try {
        const tree = await this.#tree(after);
        await this.#chunks(tree);
        return tree;
      } catch (error) {
        this.#isOver = !(error instanceof ReplacedError);
        if (this.#isOver) throw error;
        this.#progress.noteReplaced();
      }
    }
    throw new CallError(TOO_FAST);
  }

  async #ask(
    instance: number,
    requests: readonly TransferRequest[],
  ): Promise<{ readonly instance: number; readonly contents: readonly Uint8Array[] }> {
    // A part that has waited for its time would connect anew, and nobody would close that: the command would never end.
    if (this.#isOver) throw new CallError("its turn is over");
    const parts = requests.map((request) => toByteString(encodeRequest(request)));
    const answer = await this.#client.call(kmmrRpcs.signedState, { instance, parts });
    // Not byte by byte, as fromByteString does it: all of the state comes this way.
    const contents = (answer.contents ?? []).map((text) => Buffer.from(text, "latin1"));
    return { instance: answer.instance ?? 0, contents };
  }

  async #parts(instance: number, requests: readonly TransferRequest[]): Promise<readonly Uint8Array[]> {
    const answer = await this.#ask(instance, requests);
    if (answer.instance !== instance) throw new ReplacedError();
    // Some parts cannot be read while it puts its state in order after a crash.
    if (answer.contents.length < requests.length) throw new CallError("does not hand out all of it now");
    return answer.contents;
  }

  async #part(instance: number, request: TransferRequest): Promise<Uint8Array> {
    return (await this.#parts(instance, [request]))[0]!;
  }

  async #tree(after: number): Promise<Tree> {
    const { certificate, instance } = await this.#certificate(after);
    const { cid, root, signatures } = signedCheckpoint(certificate, this.#options.membership);
    if (cid <= this.#cid) throw new BackupFileError("says that it has a newer state, and shows none");
    this.#cid = cid;
    const manifest = decodeManifest(await this.#part(instance, { type: "manifest" }));
    if (!equalBytes(rootHash(hasher, manifest), root))
      throw new BackupFileError("shows another state than was signed");
    const { timeMs } = decodeMisc(manifest.misc);
    if (timeMs < this.#startedWallMs - CLOCK_OFF_MS) {
      throw new BackupFileError(
        `hands out a state of ${new Date(timeMs).toISOString()}, and it is later: it keeps back what is new, or a clock is wrong`,
      );
    }
    let { level, nodes } = manifest.top;
    const seen = new Map<string, readonly Child[]>();
    for (; level > 0; level--) {
      const names = nodes.map(({ hash }) => toByteString(hash));
      const missing = nodes.filter((_, i) => !this.#nodes.has(names[i]!));
      await this.#open(instance, level, missing);
      nodes = names.flatMap((name) => {
        const children = this.#nodes.get(name)!;
        seen.set(name, children);
        return children;
      });
    }
    this.#nodes = seen;
    return { instance, certificate, root, signatures: signatures.length, misc: manifest.misc, leaves: nodes };
  }

  /** Many in one answer: in an old state each key may have a node of its own. */
  async #open(instance: number, level: number, nodes: readonly Child[]): Promise<void> {
    await inOrder(
      together(nodes, ({ rowCount }) => CHILD_SIZE_BYTES * (1 + Math.min(rowCount, NODE_CHILDREN))),
      (some) =>
        this.#parts(
          instance,
          some.map(({ number }) => ({ type: "node", level, number })),
        ),
      (some, contents) => {
        for (const [i, { number, hash }] of some.entries()) {
          if (!equalBytes(hasher.hash(contents[i]!), hash))
            throw new BackupFileError("shows another state than was signed");
          // At once: a large tree may take longer than one state is handed out.
          this.#nodes.set(toByteString(hash), decodeNode(level, number, contents[i]!));
        }
      },
    );
  }

  async #certificate(after: number): Promise<{ instance: number; certificate: Uint8Array }> {
    const deadlineMs = this.#startedAtMs + SIGNED_WITHIN_MS;
    for (;;) {
      const { instance, contents } = await this.#ask(0, []);
      const [certificate] = contents;
      if (instance >= after && certificate !== undefined) return { instance, certificate };
      if (performance.now() > deadlineMs) throw new CallError("has no state that was signed since");
      await delay(ASK_INTERVAL_MS);
    }
  }

  /** Those that are not in the file as they are in this state. */
  async #chunks({ instance, leaves }: Tree): Promise<void> {
    const wanted = leaves.filter(({ number, hash }) => {
      const before = this.#written.get(number);
      return before === undefined || !equalBytes(before.hash, hash);
    });
    const progress = this.#progress;
    progress.noteState(sizeOf(leaves), sizeOf(wanted));
    this.#pace.noteNeeded(progress.neededBytes, performance.now());
    await inOrder(
      together(wanted, ({ sizeBytes }) => sizeBytes),
      (leaves) => this.#some(instance, leaves),
      (leaves, contents) => {
        for (const [i, leaf] of leaves.entries()) {
          const bytes = contents[i]!;
          if (!isChunk(leaf, bytes)) {
            throw new BackupFileError(`hands out a wrong part (${toHex(leaf.hash).slice(0, 8)})`);
          }
          progress.noteRead(bytes.length);
          if (progress.isHopeless) throw new CallError(TOO_FAST);
          this.#written.set(leaf.number, { ...leaf, offsetBytes: this.#options.write(bytes) });
        }
        this.#options.progress(progress.part);
      },
      (groups) => sizeOf(groups.flat()) <= AT_ONCE_MAX_BYTES,
    );
  }

  async #some(instance: number, leaves: readonly Child[]): Promise<readonly Uint8Array[]> {
    if (leaves.length === 1) return [await this.#chunk(instance, leaves[0]!)];
    await this.#waitFor(sizeOf(leaves));
    return this.#parts(
      instance,
      leaves.map(({ number: chunk }) => ({ type: "chunkPart", chunk, offsetBytes: 0 })),
    );
  }

  async #chunk(instance: number, { number, sizeBytes }: Child): Promise<Uint8Array> {
    const parts: Uint8Array[] = [];
    for (let at = 0; at < sizeBytes;) {
      await this.#waitFor(Math.min(sizeBytes - at, SIGNED_PARTS_SIZE_BYTES));
      const part = await this.#part(instance, { type: "chunkPart", chunk: number, offsetBytes: at });
      if (at + part.length > sizeBytes) throw new BackupFileError("hands out too long a part");
      if (part.length < Math.min(sizeBytes - at, SIGNED_PARTS_SIZE_BYTES))
        throw new BackupFileError("hands out too short a part");
      parts.push(part);
      at += part.length;
    }
    return parts.length === 1 ? parts[0]! : Buffer.concat(parts);
  }

  async #waitFor(sizeBytes: number): Promise<void> {
    const aheadMs = this.#pace.waitMs(sizeBytes, performance.now());
    if (aheadMs > 1) await delay(aheadMs);
  }
}

function sizeOf(leaves: readonly Child[]): number {
  return leaves.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
}

/** Small ones in groups, each for one answer. */
function together(parts: readonly Child[], sizeBytesOf: (part: Child) => number): Child[][] {
  const groups: Child[][] = [];
  let leftBytes = 0;
  for (const part of parts) {
    if (groups.length === 0 || sizeBytesOf(part) > leftBytes || groups.at(-1)!.length === TOGETHER_MAX) {
      groups.push([]);
      leftBytes = TOGETHER_MAX_BYTES;
    }
    groups.at(-1)!.push(part);
    leftBytes -= sizeBytesOf(part);
  }
  return groups;
}

/** Asks for some at a time, and takes the answers in their order. */
async function inOrder<Item, Answer>(
  items: readonly Item[],
  ask: (item: Item) => Promise<Answer>,
  take: (item: Item, answer: Answer) => void,
  goTogether: (items: readonly Item[]) => boolean = () => true,
): Promise<void> {
  const asked: { readonly item: Item; readonly answer: Promise<Answer> }[] = [];
  let next = 0;
  while (next < items.length || asked.length > 0) {
    while (next < items.length && asked.length < REQUESTS_AT_ONCE) {
      if (asked.length > 0 && !goTogether(items.slice(next - asked.length, next + 1))) break;
      const item = items[next++]!;
      const answer = ask(item);
      // It is awaited later, if none before it fails.
      answer.catch(() => {});
      asked.push({ item, answer });
    }
    const { item, answer } = asked.shift()!;
    try {
      take(item, await answer);
    } catch (error) {
      // Else a liar leaves large answers open in each round, and all of them are in memory at once.
      if (error instanceof ReplacedError) await Promise.allSettled(asked.map((other) => other.answer));
      throw error;
    }
  }
}
