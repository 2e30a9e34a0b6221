/**
 * Clients that keep this process busy with TLS that carries no data (transport/tls-noise.ts). Each may bring some, over all
 * its connections. From who brings more those that are noisy are closed, and for a while it gets no new ones.
 */

import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import { onPulse } from "../transport/pulse.ts";
import { Quota } from "../transport/quota.ts";
import {
  KEY_UPDATE_SIZE_BYTES,
  onKeyUpdate,
  onSecondHandshake,
  recordSizeBytesOf,
  TLS_RECORD_SIZE_BYTES,
  TlsNoise,
} from "../transport/tls-noise.ts";
import { clientOf } from "./client-name.ts";

export interface NoiseLimits {
  /** Of each connection, for its handshake. */
  readonly freeSizeBytes: number;
  /** Of each client beyond that, at once and in the long run: 2,400 key updates a second take 3 % of a processor. */
  readonly burstSizeBytes: number;
  readonly bytesPerSecond: number;
}

export const NOISE_LIMITS: NoiseLimits = {
  freeSizeBytes: 8 * 1024,
  burstSizeBytes: 512 * 1024,
  bytesPerSecond: 64 * 1024,
};

const CHECK_MS = 200;
/** A connection is found out within a read, but that is done to its end: 30 ms. Who has lost so many loses all others, too. */
const CAUGHT_MAX = 8;

interface NoisyConnection {
  readonly client: string;
  readonly noise: TlsNoise;
  /** What the client has been charged for it. */
  chargedSizeBytes: number;
}

export class NoisyClients {
  readonly #limits: NoiseLimits;
  readonly #connections = new Map<Socket, NoisyConnection>();
  /** Of clients that were noisy lately. */
  readonly #quotas = new Map<string, Quota>();
  /** Connections that were ended in a read, for as long as their client has this quota. */
  readonly #caught = new WeakMap<Quota, number>();
  readonly stop: () => void;

  constructor(limits: NoiseLimits) {
    this.#limits = limits;
    this.stop = onPulse(CHECK_MS, () => this.#check());
  }

  /** Watches a connection whose handshake is done; false if its client gets none now. */
  admit(socket: TLSSocket): boolean {
    const client = clientOf(socket);
    if (this.#quotas.get(client)?.isSpent(performance.now())) return false;
    const noise = new TlsNoise(socket, recordSizeBytesOf(socket));
    const connection = { client, noise, chargedSizeBytes: 0 };
    this.#connections.set(socket, connection);
    onKeyUpdate(socket, () => this.#chargeKeyUpdate(socket, client));
    onSecondHandshake(socket, () => this.#catch(socket, client, 2 * this.#limits.burstSizeBytes));
    socket.once("close", () => {
      this.#connections.delete(socket);
      // Who breaks off before the next look has to pay, too.
      this.#charge(connection, 0);
    });
    return true;
  }

  /** Call it once the connection's data is read: what its records need beside that is no noise. */
  noteReads(socket: Socket): void {
    const noise = this.#connections.get(socket)?.noise;
    if (noise !== undefined) socket.on("data", (piece: Buffer) => noise.read(piece.length));
  }

  #check(): void {
    for (const [socket, connection] of this.#connections) {
      // Small pieces that wait to be read look like noise, too.
      this.#charge(connection, TLS_RECORD_SIZE_BYTES + 2 * socket.readableLength);
    }
    const now = performance.now();
    if (this.#quotas.size === 0) return;
    for (const [socket, { client, chargedSizeBytes }] of this.#connections) {
      if (chargedSizeBytes > 0 && this.#quotas.get(client)?.isSpent(now)) socket.destroy();
    }
    for (const [client, quota] of this.#quotas) if (quota.isFull(now)) this.#quotas.delete(client);
  }

  /** Charges the client for what came since the last time, but for what may be data that is still to be read. */
  #charge(connection: NoisyConnection, unreadSizeBytes: number): void {
    const sizeBytes = Math.max(0, connection.noise.sizeBytes - this.#limits.freeSizeBytes - unreadSizeBytes);
    if (sizeBytes === connection.chargedSizeBytes) return;
    // Less than before is what has been read since.
    this.#quotaOf(connection.client).take(sizeBytes - connection.chargedSizeBytes);
    connection.chargedSizeBytes = sizeBytes;
  }

  /** At once, from the first one on, and besides its bytes: what connections have free adds up, and no look comes within a turn. */
  #chargeKeyUpdate(socket: Socket, client: string): void {
    const quota = this.#quotaOf(client);
    quota.take(KEY_UPDATE_SIZE_BYTES);
    if (!socket.destroyed && quota.isSpent(performance.now())) this.#catch(socket, client, 0);
  }

  /** Ends a connection in the middle of a read, and charges so much more for that. */
  #catch(socket: Socket, client: string, sizeBytes: number): void {
    const quota = this.#quotaOf(client);
    quota.take(sizeBytes);
    socket.destroy();
    const caught = (this.#caught.get(quota) ?? 0) + 1;
    this.#caught.set(quota, caught);
    if (caught < CAUGHT_MAX) return;
    for (const [other, connection] of this.#connections) if (connection.client === client) other.destroy();
  }

  #quotaOf(client: string): Quota {
    const { burstSizeBytes, bytesPerSecond } = this.#limits;
    const quota = this.#quotas.get(client) ?? new Quota(bytesPerSecond, burstSizeBytes, performance.now());
    this.#quotas.set(client, quota);
    return quota;
  }
}
