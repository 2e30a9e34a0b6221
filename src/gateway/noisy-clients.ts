/**
 * Clients that keep this process busy with TLS that carries no data (transport/tls-noise.ts). Each may bring some, over all
 * its connections. From who brings more those that are noisy are closed, and for a while it gets no new ones.
 */

import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import { onPulse } from "../transport/pulse.ts";
import { Quota } from "../transport/quota.ts";
import { recordSizeBytesOf, TLS_RECORD_SIZE_BYTES, TlsNoise } from "../transport/tls-noise.ts";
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
    if (noise !== undefined) socket.on("data", () => noise.read());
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
    const { freeSizeBytes, burstSizeBytes, bytesPerSecond } = this.#limits;
    const sizeBytes = Math.max(0, connection.noise.sizeBytes - freeSizeBytes - unreadSizeBytes);
    if (sizeBytes === connection.chargedSizeBytes) return;
    const { client } = connection;
    const quota = this.#quotas.get(client) ?? new Quota(bytesPerSecond, burstSizeBytes, performance.now());
    this.#quotas.set(client, quota);
    // Less than before is what has been read since.
    quota.take(sizeBytes - connection.chargedSizeBytes);
    connection.chargedSizeBytes = sizeBytes;
  }
}
