/**
 * Where the other members are, as seen from here: to dial them, and for strangers must not keep them out.
 *
 * A process looks up two names at a time, and cannot take a question back. A member whose name server does not answer must
 * not have all others' names wait behind its own: so each name is asked for once at a time, and what was found is kept.
 */
import { type LookupAddress, lookup } from "node:dns";
import type { LookupFunction } from "node:net";

/** Names are looked up again this often: a master may have moved. */
const REFRESH_MS = 60_000;
/** Who dials waits so long for an answer, and then takes the one before. */
const PATIENCE_MS = 500;
/** Of one name. Each has what is due to a member's address, and a member may say what its name stands for. */
const ADDRESSES_MAX = 8;
/** How an IPv6 socket names an IPv4 address. */
const MAPPED_PREFIX = "::ffff:";

/** Finds the addresses of a name; undefined where it cannot. */
export type Resolve = (host: string, done: (found: LookupAddress[] | undefined) => void) => void;

const resolveBySystem: Resolve = (host, done) =>
  lookup(host, { all: true }, (error, found) => done(error === null ? found : undefined));

export class PeerAddresses {
  readonly #byHost = new Map<string, LookupAddress[]>();
  /** Names that are being looked up, and who waits for each. */
  readonly #asked = new Map<string, Set<() => void>>();
  readonly #resolve: Resolve;
  #hosts: readonly string[];
  readonly #timer: NodeJS.Timeout;

  /** Names or addresses. */
  constructor(hosts: readonly string[], resolve: Resolve = resolveBySystem) {
    this.#hosts = hosts;
    this.#resolve = resolve;
    this.#timer = setInterval(() => this.#refresh(), REFRESH_MS).unref();
    this.#refresh();
  }

  has(address: string): boolean {
    const plain = address.startsWith(MAPPED_PREFIX) ? address.slice(MAPPED_PREFIX.length) : address;
    for (const found of this.#byHost.values()) if (found.some((one) => one.address === plain)) return true;
    return false;
  }

  /** For a socket that dials a member. */
  readonly lookup: LookupFunction = (host, options, callback) => {
    const waiting = this.#ask(host);
    const answer = (): void => {
      clearTimeout(timer);
      waiting.delete(answer);
      const found = this.#byHost.get(host);
      if (found?.[0] === undefined) callback(new Error(`no address of ${host} is known`), "");
      else if (options.all === true) callback(null, found);
      else callback(null, found[0].address, found[0].family);
    };
    const timer = setTimeout(answer, PATIENCE_MS).unref();
    waiting.add(answer);
  };

  /** Other members are there now. */
  replace(hosts: readonly string[]): void {
    this.#hosts = hosts;
    for (const host of this.#byHost.keys()) if (!hosts.includes(host)) this.#byHost.delete(host);
    this.#refresh();
  }

  close(): void {
    clearInterval(this.#timer);
  }

  #refresh(): void {
    for (const host of this.#hosts) this.#ask(host);
  }

  #ask(host: string): Set<() => void> {
    const asked = this.#asked.get(host);
    if (asked !== undefined) return asked;
    const waiting = new Set<() => void>();
    this.#asked.set(host, waiting);
    this.#resolve(host, (found) => {
      this.#asked.delete(host);
      // While names cannot be looked up, what was found before is still the best guess.
      if (found && this.#hosts.includes(host)) this.#byHost.set(host, found.slice(0, ADDRESSES_MAX));
      for (const answer of waiting) answer();
    });
    return waiting;
  }
}
