/** The etcd that a new cluster takes the place of, as one of its members tells it. */

import { closeSync, openSync, rmSync, writeSync } from "node:fs";
import { isDeepStrictEqual } from "node:util";
import { fromByteString } from "../base/bytes.ts";
import { CallError, EtcdClient, type TlsMaterial } from "../client/etcd-client.ts";
import { textOf } from "../gateway/auth/tokens.ts";
import { authRpcs } from "../gateway/messages/auth-api.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { kmmrRpcs } from "../gateway/messages/kmmr-api.ts";
import { GrpcCode } from "../grpc/status.ts";
import { type AuthContent, ROOT } from "../store/auth-book.ts";
import { grantsAnything, type KeyRange } from "../store/key-ranges.ts";
import type { RestoredChange } from "../store/restored-state.ts";

/**
 * As whose alarm etcd refuses writes for us: "KmMR" and "move" as a number, which no member has. etcd does so after any alarm that its
 * members do not hold the same, durably, at once for all clients, and until it is taken back.
 */
const HOLDER = 0x4b6d4d526d6f7665n;
const ACTIVATE = 1;
const DEACTIVATE = 2;
const CORRUPT = 2;
const DELETE = 1;
const CALLS_AT_ONCE = 64;

/** What cannot be done with this etcd; the message says why, and what to do. */
export class MigrationError extends Error {
  override name = "MigrationError";
}

/** A master of KmMR answers where etcd was expected. */
export class NotEtcdError extends MigrationError {
  override name = "NotEtcdError";
}

/** The cluster that answered first, shared by all who must hear of the same one. */
export interface ClusterPin {
  id?: bigint;
}

interface Answer {
  readonly header?: { readonly cluster_id?: bigint };
}

export interface EtcdState {
  readonly version: string;
  readonly revision: number;
  /** Whether it refuses writes because `holdWrites` was called: no revision comes after this one. */
  readonly isHeld: boolean;
  /** Whether it has found that its members do not hold the same. */
  readonly isCorrupt: boolean;
}

export class OldEtcd {
  readonly #client: EtcdClient;
  readonly #pin: ClusterPin;
  readonly endpoint: string;

  constructor(endpoint: string, tls: TlsMaterial, timeoutMs: number, pin: ClusterPin = {}) {
    this.#pin = pin;
    this.endpoint = endpoint;
    this.#client = new EtcdClient(endpoint, tls, timeoutMs);
  }

  close(): void {
    this.#client.close();
  }

  /** A master answers all of etcd's calls, with etcd's certificate: only its own calls tell. Throws NotEtcdError, CallError. */
  async refuseMaster(): Promise<void> {
    try {
      await this.#client.call(kmmrRpcs.software, {});
    } catch (error) {
      if (isUnknownCall(error)) return;
      // Who refuses the call for want of rights knows it.
      if (!(error instanceof CallError) || error.code === undefined || error.mayBeDone) throw error;
    }
    throw new NotEtcdError(`${this.endpoint} is a master of KmMR, not etcd`);
  }

  /** For each answer, since the client connects anew by itself. Throws MigrationError, CallError. */
  async #checked<T extends Answer>(coming: T | Promise<T>): Promise<T> {
    const answer = await coming;
    const id = answer.header?.cluster_id ?? 0n;
    if (id === 0n) return answer;
    this.#pin.id ??= id;
    if (id === this.#pin.id) return answer;
    await this.refuseMaster();
    throw new MigrationError(
      `${this.endpoint} is of another cluster than the etcd that was followed: name members of one etcd with --from, and begin anew`,
    );
  }

  /** Throws CallError, MigrationError. */
  async state(): Promise<EtcdState> {
    const status = () => this.#checked(this.#client.call(rpcs.status, {}));
    const { version = "", header, errors = [] } = await status();
    const alarms = errors.filter((text) => /alarm:\s*CORRUPT/.test(text));
    const isHeld = alarms.some((text) => /memberID:\s*(\d+)/.exec(text)?.[1] === String(HOLDER));
    // The revision may be from before the alarm.
    const revision = (isHeld ? (await status()).header : header)?.revision ?? 0;
    return { version, revision, isHeld, isCorrupt: alarms.length > (isHeld ? 1 : 0) };
  }

  /** Has all of etcd refuse writes from now on, or take them again. Throws CallError. */
  async holdWrites(isHeld: boolean): Promise<void> {
    const action = isHeld ? ACTIVATE : DEACTIVATE;
    await this.#client.call(rpcs.alarm, { action, memberID: HOLDER, alarm: CORRUPT });
  }

  /**
   * Saves a snapshot, as `etcdctl snapshot save` does, and gives its descriptor. The file loses its name at once, so that it goes with
   * this process: it holds every Secret. Throws CallError, or what the system says.
   */
  async saveSnapshot(file: string, progress: (part: number) => void): Promise<number> {
    // What is there is of a try before, or a link that the master's user has laid.
    rmSync(file, { force: true });
    const descriptor = openSync(file, "wx+", 0o600);
    try {
      rmSync(file);
      let savedBytes = 0;
      await this.#client.stream(rpcs.snapshot, {}, ({ blob = "", remaining_bytes: left = 0 }) => {
        savedBytes += writeSync(descriptor, fromByteString(blob));
        progress(savedBytes / (savedBytes + left));
      });
      return descriptor;
    } catch (error) {
      closeSync(descriptor);
      throw error;
    }
  }

  /** The changes from a revision on, each time those of whole revisions, until `signal` ends it. Throws CallError, MigrationError. */
  async *changes(from: number, signal: AbortSignal): AsyncGenerator<RestoredChange[], void, void> {
    const request = { key: "\0", range_end: "\0", start_revision: from, fragment: true };
    let held: RestoredChange[] = [];
    let sub = 0;
    for await (const answer of this.#client.follow(rpcs.watch, { create_request: request }, signal)) {
      await this.#checked(answer);
      const { compact_revision: compacted = 0, canceled = false, cancel_reason: why = "" } = answer;
      if (compacted > 0) {
        throw new MigrationError(
          `etcd has compacted its history up to revision ${compacted}, and revision ${from} was to come next here: begin anew`,
        );
      }
      if (canceled) throw new CallError(`the watch was ended: ${why}`);
      for (const { type = 0, kv = {} } of answer.events ?? []) {
        const { key = "", mod_revision: revision = 0 } = kv;
        sub = held.at(-1)?.revision === revision ? sub + 1 : 0;
        if (type === DELETE) {
          held.push({ type: "delete", revision, sub, key });
          continue;
        }
        const { create_revision: createRevision = 0, version = 0, lease = 0n, value = "" } = kv;
        const put = { key, createRevision, version, lease, value: fromByteString(value) };
        held.push({ type: "put", revision, sub, ...put });
      }
      // A long answer comes in several, which may split a revision.
      if (answer.fragment === true || held.length === 0) continue;
      yield held;
      held = [];
    }
  }

  /** All leases with the time that they were granted for, in the order of their ids. Throws CallError, MigrationError. */
  async leases(): Promise<{ readonly id: bigint; readonly ttlSeconds: number }[]> {
    const { leases = [] } = await this.#checked(this.#client.call(rpcs.leaseLeases, {}));
    const ids = leases.map(({ ID = 0n }) => ID).sort((a, b) => (a < b ? -1 : 1));
    return await askEach(ids, async (id) => {
      const { grantedTTL = 0 } = await this.#checked(this.#client.call(rpcs.leaseTimeToLive, { ID: id }));
      return { id, ttlSeconds: grantedTTL };
    });
  }

  /**
   * `revision` counts the changes of users and roles, but not `auth enable`. Undefined where etcd does not tell, as 3.4. Throws
   * CallError, MigrationError.
   */
  async auth(): Promise<{ readonly isEnabled: boolean; readonly revision: number } | undefined> {
    try {
      const answer = await this.#checked(this.#client.call(authRpcs.authStatus, {}));
      return { isEnabled: answer.enabled ?? false, revision: answer.authRevision ?? 0 };
    } catch (error) {
      if (isUnknownCall(error)) return undefined;
      throw error;
    }
  }

  /**
   * Whether it has these users, roles and permissions, for an etcd that does not count their changes. No call tells of passwords.
   * Throws CallError, MigrationError.
   */
  async hasAuth({ isEnabled, users, roles }: Omit<AuthContent, "revision">): Promise<boolean> {
    const client = this.#client;
    const [{ users: userNames }, { roles: roleNames }] = await Promise.all([
      this.#checked(client.call(authRpcs.userList, {})),
      this.#checked(client.call(authRpcs.roleList, {})),
    ]);
    const namesOf = (all: readonly { readonly name: string }[]) => all.map(({ name }) => textOf(name));
    if (!isSame(userNames, namesOf(users)) || !isSame(roleNames, namesOf(roles))) return false;
    const ofUsers = await askEach(users, async ({ name, roles: granted }) => {
      const user = await this.#checked(client.call(authRpcs.userGet, { name: textOf(name) })).catch(ifGone);
      return user !== undefined && isSame(user.roles, granted.map(textOf));
    });
    // Root may do all whatever it was granted, and some versions answer with that.
    const ofRoles = await askEach(
      roles.filter(({ name }) => name !== ROOT),
      async ({ name, permissions }) => {
        const role = await this.#checked(client.call(authRpcs.roleGet, { role: textOf(name) })).catch(ifGone);
        if (role === undefined) return false;
        const { perm = [] } = role;
        return isSame(
          perm
            .map(({ permType: type = 0, key = "", range_end: rangeEnd = "" }) => ({ type, key, rangeEnd }))
            // As when it was restored.
            .filter(grantsAnything)
            .map(textOfPermission),
          permissions.map(textOfPermission),
        );
      },
    );
    if ([...ofUsers, ...ofRoles].includes(false)) return false;
    // Without root it cannot be enabled.
    return !users.some(({ name }) => name === ROOT) || isEnabled === (await this.#isAuthEnabled());
  }

  /** By how it refuses a login. The name is for who reads its log. */
  async #isAuthEnabled(): Promise<boolean> {
    try {
      await this.#client.call(authRpcs.authenticate, { name: "kmmr migrate" });
      return true;
    } catch (error) {
      const code = error instanceof CallError ? error.code : undefined;
      if (code !== GrpcCode.failedPrecondition && code !== GrpcCode.invalidArgument) throw error;
      return code === GrpcCode.invalidArgument;
    }
  }
}

/** The answers in their order; only some are asked for at once. */
async function askEach<Item, T>(items: readonly Item[], ask: (item: Item) => Promise<T>): Promise<T[]> {
  const answers: T[] = [];
  for (let at = 0; at < items.length; at += CALLS_AT_ONCE)
    answers.push(...(await Promise.all(items.slice(at, at + CALLS_AT_ONCE).map(ask))));
  return answers;
}

/** In any order. */
function isSame(there: readonly string[] | undefined, here: readonly string[]): boolean {
  return isDeepStrictEqual(new Set(there), new Set(here));
}

/** For a user or role that was deleted after it was listed. Throws any other error. */
function ifGone(error: unknown): undefined {
  if (error instanceof CallError && /(user|role) name not found/.test(error.message)) return undefined;
  throw error;
}

function isUnknownCall(error: unknown): boolean {
  return error instanceof CallError && error.code === GrpcCode.unimplemented;
}

function textOfPermission({ type, key, rangeEnd }: KeyRange & { readonly type: number }): string {
  return JSON.stringify([type, key, rangeEnd]);
}
