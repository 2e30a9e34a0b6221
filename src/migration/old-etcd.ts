/** The etcd that a new cluster takes the place of, as one of its members tells it. */
import { closeSync, openSync, writeSync } from "node:fs";
import { fromByteString } from "../base/bytes.ts";
import { CallError, EtcdClient, type TlsMaterial } from "../client/etcd-client.ts";
import { authRpcs } from "../gateway/messages/auth-api.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { kmmrRpcs } from "../gateway/messages/kmmr-api.ts";
import { GrpcCode } from "../grpc/status.ts";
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
const LEASES_AT_ONCE = 64;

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

  /** Saves a snapshot, as `etcdctl snapshot save` does. Throws CallError, or what the system says. */
  async saveSnapshot(file: string, progress: (part: number) => void): Promise<void> {
    const descriptor = openSync(file, "w", 0o600);
    try {
      let savedBytes = 0;
      await this.#client.stream(rpcs.snapshot, {}, ({ blob = "", remaining_bytes: left = 0 }) => {
        savedBytes += writeSync(descriptor, fromByteString(blob));
        progress(savedBytes / (savedBytes + left));
      });
    } finally {
      closeSync(descriptor);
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
    const found: { id: bigint; ttlSeconds: number }[] = [];
    for (let at = 0; at < ids.length; at += LEASES_AT_ONCE) {
      const some = ids.slice(at, at + LEASES_AT_ONCE);
      const times = await Promise.all(
        some.map((ID) => this.#checked(this.#client.call(rpcs.leaseTimeToLive, { ID }))),
      );
      for (const [i, { grantedTTL: ttlSeconds = 0 }] of times.entries())
        found.push({ id: some[i]!, ttlSeconds });
    }
    return found;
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
}

function isUnknownCall(error: unknown): boolean {
  return error instanceof CallError && error.code === GrpcCode.unimplemented;
}
