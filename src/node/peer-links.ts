/** The links of a master to the others, which change with the members. */

import type { ReplicaInput, TraceEvent } from "../replica/contract.ts";
import type { Replica } from "../replica/replica.ts";
import { type LinkLogger, type LinkPeer, Links } from "../transport/links.ts";
import type { LinkCredentials } from "../transport/tls.ts";
import type { Logger } from "./logger.ts";
import type { Roster } from "./roster.ts";

/** For so long after a change of members the links to those that are none any more are kept. */
const FAREWELL_MS = 60_000;
/** Who has to be slowed down in so many seconds in a row floods; what a correct member had queued is over sooner. */
const FLOOD_SECONDS = 3;

export interface PeerLinksOptions {
  /** Number of this member. */
  readonly self: number;
  readonly listen: { readonly host: string; readonly port: number };
  readonly tls: LinkCredentials;
  readonly roster: Roster;
  readonly logger: Logger;
  readonly input: (input: ReplicaInput) => void;
  /** For faults that never reach the replica. */
  readonly trace: (event: TraceEvent) => void;
}

export class PeerLinks {
  readonly links: Links;
  readonly #options: PeerLinksOptions;
  /** The other members of the view in force. */
  #peers: readonly LinkPeer[];
  #rationedAtMs = 0;
  #floodsNotedAtMs = 0;
  /** By member: how often it was slowed down in all, and in how many seconds in a row. */
  #throttled = new Map<number, { readonly count: number; seconds: number }>();
  #farewell: NodeJS.Timeout | undefined;

  constructor(options: PeerLinksOptions) {
    const { self, listen, tls, roster, input, trace } = options;
    this.#options = options;
    this.#peers = roster.peersOf(self);
    this.links = new Links({
      self,
      listen,
      peers: this.#peers,
      tls,
      logger: this.#linkLogger(),
      onMessage: (from, bytes) => input({ type: "message", from, bytes }),
      onMalformed: (member) =>
        trace({ kind: "misbehaviour", fault: "malformed", member, what: "malformed frame", proof: [] }),
      onUp: (peer) => input({ type: "linkUp", peer }),
      onDown: (peer) => input({ type: "linkDown", peer }),
    });
  }

  /** Links know members by number, people by name. */
  #linkLogger(): LinkLogger {
    const { logger, roster } = this.#options;
    const named = (fields: Readonly<Record<string, unknown>> = {}) =>
      typeof fields.peer === "number" ? { ...fields, peer: roster.nameOf(fields.peer) } : fields;
    return {
      info: (message, fields) => logger.info(message, named(fields)),
      warn: (message, fields) => logger.warn(message, named(fields)),
      error: (message, fields) => logger.error(message, named(fields)),
    };
  }

  /** Other members are in force. Those before them may still have to learn it from this one. */
  changeMembers(): void {
    const { roster, self } = this.#options;
    const peers = roster.peersOf(self);
    const gone = this.#peers.filter((before) =>
      peers.every(
        ({ index, tlsKeyFingerprint }) =>
          index !== before.index && tlsKeyFingerprint !== before.tlsKeyFingerprint,
      ),
    );
    this.links.replacePeers([...peers, ...gone]);
    this.#peers = peers;
    clearTimeout(this.#farewell);
    this.#farewell = setTimeout(() => this.links.replacePeers(peers), FAREWELL_MS).unref();
  }

  /** On ticks: gives the others what they have earned, and complains of those that keep sending more. */
  ration(replica: Pick<Replica, "takeRations">, monotonicMs: number): void {
    for (const [peer, ration] of replica.takeRations(monotonicMs - this.#rationedAtMs)) {
      this.links.allow(peer, ration);
      // A member that is behind rations time alone, and so slows down what it has asked for.
      const throttled = this.#throttled.get(peer);
      if (throttled !== undefined && !Number.isFinite(ration.sizeBytes)) throttled.seconds = 0;
    }
    this.#rationedAtMs = monotonicMs;
    if (monotonicMs - this.#floodsNotedAtMs < 1_000) return;
    this.#floodsNotedAtMs = monotonicMs;
    this.#noteFloods();
  }

  #noteFloods(): void {
    const earlier = this.#throttled;
    this.#throttled = new Map();
    for (const { index: member, vote, bulk } of this.links.stats().peers) {
      const count = vote.throttled + bulk.throttled;
      const before = earlier.get(member) ?? { count: 0, seconds: 0 };
      // A large message is paid for with one pause of several seconds.
      const seconds = count > before.count || vote.isThrottled || bulk.isThrottled ? before.seconds + 1 : 0;
      this.#throttled.set(member, { count, seconds });
      if (seconds >= FLOOD_SECONDS)
        this.#options.trace({
          kind: "complaint",
          member,
          duty: "sending",
          what: "it sends more than it may",
        });
    }
  }

  async close(): Promise<void> {
    clearTimeout(this.#farewell);
    await this.links.close();
  }
}
