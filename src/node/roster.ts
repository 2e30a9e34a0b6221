/** Who the masters are, for links and for people: those of the view in force, and the names of all that ever were. */

import type { MemberInfo } from "../gateway/backend.ts";
import type { Succession } from "../replica/succession.ts";
import type { MemberCard } from "../replica/view-change.ts";
import type { LinkPeer } from "../transport/links.ts";
import { formatEndpoint } from "./address.ts";
import { type Genesis, HOST } from "./genesis.ts";
import { firstMembers } from "./view-chain.ts";

export class Roster {
  readonly #genesis: readonly MemberCard[];
  readonly #succession: Succession;

  constructor(genesis: Genesis, succession: Succession) {
    this.#genesis = firstMembers(genesis);
    this.#succession = succession;
  }

  /** The members of the view in force, in its order, and behind them its learners. */
  get members(): readonly MemberCard[] {
    const { members } = this.#succession;
    if (members === undefined) return this.#genesis;
    const [voters, learners] = [false, true].map((isLearner) =>
      members.filter((member) => (member.isLearner === true) === isLearner),
    );
    return [...voters!, ...learners!];
  }

  /** Those of them that vote. */
  get voters(): readonly MemberCard[] {
    return this.members.filter(({ isLearner }) => isLearner !== true);
  }

  /** All for clients. */
  infos(): MemberInfo[] {
    return this.members.map(({ number, id, name, peerHost, peerPort, clientUrls, isLearner = false }) => ({
      number,
      id,
      name,
      peerUrls: [formatEndpoint({ host: peerHost, port: peerPort, tls: true })],
      clientUrls,
      isLearner,
    }));
  }

  nameOf(number: number): string {
    const { views } = this.#succession.replica.cluster;
    // A new member knows those before it only once it has the state.
    const known = this.members.find((member) => member.number === number)?.name;
    return known ?? views.nameOf(number) ?? String(number);
  }

  /**
   * All but this member, and with those of views that it has yet to enter. Without one whose host is none, or whose link key is none or another's: links
   * refuse such a list, and a view that was signed by mistake would end every master, at each start again.
   */
  peersOf(self: number): LinkPeer[] {
    const all = [...this.members, ...this.#succession.announcedMembers];
    const [numbers, keys] = [new Set<number>(), new Set<string>()];
    const distinct = [...all.filter(({ number }) => number === self), ...all].filter(
      ({ number, peerHost, tlsKeyFingerprint: key }) => {
        if (numbers.has(number) || keys.has(key) || !/^[0-9a-f]{64}$/.test(key) || !HOST.test(peerHost))
          return false;
        numbers.add(number);
        keys.add(key);
        return true;
      },
    );
    return distinct
      .filter(({ number }) => number !== self)
      .map(({ number, peerHost, peerPort, tlsKeyFingerprint }) => ({
        index: number,
        host: peerHost,
        port: peerPort,
        tlsKeyFingerprint,
      }));
  }
}
