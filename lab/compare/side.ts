/**
 * One of the two stores under comparison: its clients, and what is needed to say the same thing to it as to the
 * other one.
 */

import type { Cluster } from "../clusters/cluster.ts";
import { PASSWORD } from "./auth-generator.ts";
import { type Answer, MemberClient, type WatchCall, type WatchListener } from "./client.ts";
import type { Message, Value } from "./message.ts";
import type { Perspective } from "./normalize.ts";
import type { LeaseReference, RevisionReference, SymbolicMessage, SymbolicValue } from "./operation.ts";
import type { Plant } from "./plant.ts";
import type { CallName } from "./rpcs.ts";

/** What both sides agree on so far, in revisions counted from where the comparison began. */
export interface Progress {
  head: number;
  compacted: number;
  /** Revision of the last change seen, by key. */
  readonly keyRevisions: Map<string, number>;
}

export class Side implements Perspective {
  readonly name: string;
  readonly members: readonly MemberClient[];
  /** A mistake to make on purpose, to show that the comparison finds it. */
  readonly plant: Plant | undefined;
  baseRevision = 0;
  baseAuthRevision = 0;
  /** By the users who have them. */
  readonly #tokens = new Map<string, string>();
  readonly #memberIds: Value[] = [];
  readonly leaseNames = new Map<bigint, string>();
  /** Ids that the store chose, in the order of the grants. */
  readonly chosenLeases: bigint[] = [];

  constructor(name: string, cluster: Cluster, plant: Plant | undefined) {
    this.name = name;
    this.members = cluster.members.map(
      ({ clientUrl, tls }) => new MemberClient(clientUrl, tls ?? cluster.tls),
    );
    this.plant = plant;
  }

  member(index: number): MemberClient {
    return this.members[index % this.members.length]!;
  }

  /** Calls as a user who has a token; those of "nobody" have none. */
  async call(member: number, rpc: CallName, request: Message, user = "root"): Promise<Answer> {
    const token = this.#tokens.get(user);
    if (rpc === "moveLeader") return this.#moveLeader(member, request, token);
    const answer = await this.member(member).call(rpc, request, token);
    if (answer.ok && rpc === "authenticate") {
      this.#tokens.set(String(request.name), String(answer.message.token));
    }
    if (answer.ok && rpc === "authEnable")
      await this.#must("authenticate", { name: "root", password: PASSWORD });
    return this.plant?.answer === undefined ? answer : this.plant.answer(rpc, answer);
  }

  /** The leader is asked; without a target it is asked for itself, as the etcd has no other member. */
  async #moveLeader(first: number, request: Message, token: string | undefined): Promise<Answer> {
    for (let member = first; member < first + this.members.length; member++) {
      // One that lags may not know the user yet.
      if (member > first) await this.call(member, "range", { key: "fence", count_only: true });
      const targetID = this.#memberIds[member % this.members.length];
      const answer = await this.member(member).call("moveLeader", { targetID, ...request }, token);
      if (answer.ok || !answer.text.endsWith("not leader")) return answer;
    }
    throw new Error(`${this.name} has no leader`);
  }

  openWatch(member: number, listener: WatchListener): WatchCall {
    return this.member(member).openWatch(listener, this.#tokens.get("root"));
  }

  /** Remembers an id that the store chose, under a name that is the same on both sides. */
  addChosenLease(id: bigint): void {
    this.leaseNames.set(id, `chosen#${this.chosenLeases.length}`);
    this.chosenLeases.push(id);
  }

  /** The request as this store must get it. */
  resolve(progress: Progress, request: SymbolicMessage): Message {
    const message: Message = {};
    for (const [field, value] of Object.entries(request)) {
      if (value !== undefined) message[field] = this.#resolveValue(progress, value);
    }
    return message;
  }

  #resolveValue(progress: Progress, value: SymbolicValue): Value {
    if (typeof value !== "object") return value;
    if (Array.isArray(value)) return value.map((item: SymbolicValue) => this.#resolveValue(progress, item));
    if ("$revision" in value) return this.#resolveRevision(progress, value as RevisionReference);
    if ("$lease" in value) return this.#resolveLease(value as LeaseReference);
    if ("$fill" in value) return (value.$fill as string).repeat(value.sizeBytes as number);
    return this.resolve(progress, value as SymbolicMessage);
  }

  #resolveRevision(progress: Progress, reference: RevisionReference): number {
    switch (reference.$revision) {
      case "absolute":
        return reference.delta;
      case "head":
        return this.baseRevision + progress.head + reference.delta;
      case "compact":
        return this.baseRevision + progress.compacted + reference.delta;
      case "key": {
        const revision = progress.keyRevisions.get(reference.key ?? "");
        return revision === undefined ? 0 : this.baseRevision + revision + reference.delta;
      }
    }
  }

  #resolveLease(reference: LeaseReference): bigint {
    if (reference.$lease === "id") return BigInt(reference.number);
    // No lease has this id; it fits what servers choose.
    if (this.chosenLeases.length === 0) return 999_999n;
    return this.chosenLeases[reference.number % this.chosenLeases.length]!;
  }

  /** The store's revision now. */
  async revision(): Promise<number> {
    const { header } = await this.#must("range", { key: "\0", count_only: true });
    return Number((header as Message).revision);
  }

  async #must(rpc: CallName, request: Message, member = 0): Promise<Message> {
    const answer = await this.call(member, rpc, request);
    if (answer.ok) return answer.message;
    throw new Error(`${this.name} does not do what it must: ${rpc}: ${answer.code} ${answer.text}`);
  }

  /** Counts revisions from here on. */
  async begin(): Promise<void> {
    for (const member of this.members.keys())
      this.#memberIds[member] = ((await this.#must("status", {}, member)).header as Message).member_id!;
    this.baseRevision = await this.revision();
    this.baseAuthRevision = Number((await this.#must("authStatus", {})).authRevision);
  }

  /** No user and no role is left, and nobody is asked for one. */
  async #resetUsers(): Promise<void> {
    if ((await this.#must("authStatus", {})).enabled === true) {
      await this.#must("authenticate", { name: "root", password: PASSWORD });
      await this.#must("authDisable", {});
    }
    this.#tokens.clear();
    for (const name of ((await this.#must("userList", {})).users ?? []) as string[]) {
      await this.#must("userDelete", { name });
    }
    for (const role of ((await this.#must("roleList", {})).roles ?? []) as string[]) {
      await this.#must("roleDelete", { role });
    }
  }

  /**
   * Empties the store: no key, no lease, no history, no user; and counts revisions from here on.
   */
  async reset(): Promise<void> {
    await this.#resetUsers();
    await this.#must("put", { key: "reset" });
    const leases = ((await this.#must("leaseLeases", {})).leases ?? []) as Message[];
    for (const lease of leases) await this.#must("leaseRevoke", { ID: lease.ID });
    await this.#must("deleteRange", { key: "\0", range_end: "\0" });
    await this.#must("put", { key: "reset" });
    await this.#must("deleteRange", { key: "reset" });
    await this.#must("compact", { revision: await this.revision(), physical: true });
    await this.begin();
    this.leaseNames.clear();
    this.chosenLeases.length = 0;
  }

  close(): void {
    for (const member of this.members) member.close();
  }
}
