/**
 * Who has the connections of a port, so that the one who has most makes room and nobody can keep the others out. Most
 * by certificate first, for one that is stolen can come from many addresses; then by address. All that show none count
 * as one certificate.
 */
import type net from "node:net";
import { fingerprintOf, placeOf } from "./client-name.ts";

/** Connections by where they come from, the oldest first. */
type ByPlace = Map<string, Set<net.Socket>>;

export class Places {
  readonly #byCertificate = new Map<string, { size: number; readonly byPlace: ByPlace }>();
  /** A socket that is closed no longer knows them. */
  readonly #names = new Map<net.Socket, readonly [certificate: string, place: string]>();
  readonly #yielding: "oldest" | "newest";

  /** @param yielding which connection of the greediest is ended */
  constructor(yielding: "oldest" | "newest") {
    this.#yielding = yielding;
  }

  get size(): number {
    return this.#names.size;
  }

  /** Counts a connection until it closes or is released. */
  add(socket: net.Socket): void {
    const [certificate, place] = [fingerprintOf(socket), placeOf(socket.remoteAddress ?? "")];
    const holder = this.#byCertificate.get(certificate) ?? { size: 0, byPlace: new Map() as ByPlace };
    this.#byCertificate.set(certificate, holder);
    holder.byPlace.getOrInsertComputed(place, () => new Set()).add(socket);
    holder.size++;
    this.#names.set(socket, [certificate, place]);
    socket.once("close", () => this.release(socket));
  }

  release(socket: net.Socket): void {
    const names = this.#names.get(socket);
    if (names === undefined) return;
    this.#names.delete(socket);
    const [certificate, place] = names;
    const holder = this.#byCertificate.get(certificate)!;
    const sockets = holder.byPlace.get(place)!;
    sockets.delete(socket);
    if (sockets.size === 0) holder.byPlace.delete(place);
    if (--holder.size === 0) this.#byCertificate.delete(certificate);
  }

  /** Ends connections until there are no more than so many; gives how many it ended. */
  trimTo(sizeMax: number): number {
    let endedCount = 0;
    for (; this.size > sizeMax; endedCount++) {
      const sockets = largestOf(largestOf(this.#byCertificate).byPlace);
      const socket = [...sockets].at(this.#yielding === "oldest" ? 0 : -1)!;
      this.release(socket);
      socket.destroy();
    }
    return endedCount;
  }
}

/** Of equals the one that came first, so that a newcomer gets in where each has one. */
function largestOf<T extends { readonly size: number }>(all: ReadonlyMap<string, T>): T {
  let largest: T | undefined;
  for (const each of all.values()) if (largest === undefined || each.size > largest.size) largest = each;
  return largest!;
}
