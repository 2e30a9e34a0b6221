/** A real etcd and a KmMR for a script of calls. Each step is a test of its own: one difference hides no other. */
import assert from "node:assert/strict";
import { join } from "node:path";
import type { TestContext } from "node:test";
import type { Cluster, ClusterOptions } from "../clusters/cluster.ts";
import { startCluster } from "../clusters/start.ts";
import { type Answer, MemberClient } from "./client.ts";
import type { Message } from "./message.ts";
import { normalizeResponse } from "./normalize.ts";
import type { CallName } from "./rpcs.ts";

/** A script keeps both at the same revisions, and chooses the ids of its leases. */
const AS_THEY_ARE = { baseRevision: 0, baseAuthRevision: 0, leaseNames: new Map<bigint, string>() };

/** One of the two, asked at one member. */
export class Store {
  readonly cluster: Cluster;
  readonly url: string;
  readonly client: MemberClient;

  constructor(cluster: Cluster) {
    this.cluster = cluster;
    this.url = cluster.members.at(-1)!.clientUrl;
    this.client = new MemberClient(this.url, undefined);
  }

  /** The answer in the form that is compared. */
  async ask(rpc: CallName, request: Message, token?: string): Promise<Answer> {
    const answer = await this.client.call(rpc, request, token);
    return answer.ok
      ? { ok: true, message: normalizeResponse(AS_THEY_ARE, request, answer.message) }
      : answer;
  }

  /** The answer as it came, of a call that has to succeed. */
  async must(rpc: CallName, request: Message, token?: string): Promise<Message> {
    const answer = await this.client.call(rpc, request, token);
    if (!answer.ok) throw new Error(`${this.cluster.name}: ${rpc}: ${answer.code} ${answer.text}`);
    return answer.message;
  }

  async header(): Promise<Message> {
    return (await this.must("range", { key: "any" })).header as Message;
  }
}

export interface Pair {
  readonly etcd: Store;
  readonly kmmr: Store;
}

/** Runs a script on both, and ends them. */
export async function withPair(
  options: Pick<ClusterOptions, "folder" | "quotaBytes" | "settings" | "jwt">,
  script: (pair: Pair) => Promise<void>,
): Promise<void> {
  const stores: Store[] = [];
  const start = async (kind: "etcd" | "kmmr", members: number): Promise<Store> => {
    const own = { members, folder: join(options.folder, kind), clientTls: false, sync: false, bcryptCost: 4 };
    const store = new Store(await startCluster(kind, { ...options, ...own }));
    stores.push(store);
    return store;
  };
  try {
    await script({ etcd: await start("etcd", 1), kmmr: await start("kmmr", 4) });
  } finally {
    for (const { client } of stores) client.close();
    await Promise.all(stores.map(({ cluster }) => cluster.stop()));
  }
}

type Question = (store: Store) => Promise<unknown>;

export class Steps {
  readonly pair: Pair;
  readonly #context: TestContext;

  constructor(context: TestContext, pair: Pair) {
    this.#context = context;
    this.pair = pair;
  }

  async both<T>(ask: (store: Store) => Promise<T>): Promise<{ etcd: T; kmmr: T }> {
    const [etcd, kmmr] = await Promise.all([ask(this.pair.etcd), ask(this.pair.kmmr)]);
    return { etcd, kmmr };
  }

  /** Both answer alike, and with what `expected` has: a mistake in the script would be refused alike, too. */
  same(name: string, ask: Question, expected: object): Promise<void> {
    return this.#context.test(name, async () => {
      const { etcd, kmmr } = await this.both(ask);
      assert.deepEqual({ etcd, kmmr }, { etcd, kmmr: etcd });
      assert.partialDeepStrictEqual(etcd, expected);
    });
  }

  /** The same for one call. */
  call(name: string, rpc: CallName, request: Message, expected: object, token?: string): Promise<void> {
    return this.same(name, (store) => store.ask(rpc, request, token), expected);
  }

  /** A difference that this section of docs/etcd-compatibility.md names. */
  differs(
    name: string,
    section: string,
    ask: Question,
    expected: { etcd: unknown; kmmr: unknown },
  ): Promise<void> {
    return this.#context.test(`${name} (differs: "${section}")`, async () => {
      assert.deepEqual(await this.both(ask), expected);
    });
  }
}

export const DONE = { ok: true };

export function refused(code: string, text: string): Answer {
  return { ok: false, code, text };
}
