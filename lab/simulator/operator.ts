/**
 * The operators of a simulated cluster: they replace, add and remove members, and each other, while everything else goes on. Who
 * has left keeps its key, and tries it.
 */
import { assert } from "../../src/base/assert.ts";
import { toHex } from "../../src/base/bytes.ts";
import type { Prng } from "../../src/base/prng.ts";
import { faultsTolerated, type Membership, MIN_MEMBERS } from "../../src/consensus/membership.ts";
import type { MemberIndex } from "../../src/replica/contract.ts";
import {
  indexOfKey,
  type Operators,
  type SignedChange,
  signatoriesOf,
  soleOperator,
  withSignature,
} from "../../src/replica/signed-change.ts";
import {
  decodeViewChange,
  encodeViewChange,
  type MemberCard,
  membershipOf,
} from "../../src/replica/view-change.ts";
import { EPOCH_MS } from "./clock.ts";
import { SimulatedHasher, type SimulatedSigner } from "./crypto.ts";
import type { Host } from "./host.ts";
import type { Scheduler } from "./scheduler.ts";

/** New masters are started this soon after they have become members, at the latest. */
const LOOK_INTERVAL_MS = 50;
/** Nobody waits for an answer. */
export const NOBODY = -(2 ** 40);
/** Keys that operators have, or will have. */
export const OPERATOR_KEYS = 3;
/** A change expires so soon at the latest: about when it is decided, so that masters would differ if they went by different times. */
const VALID_MAX_MS = 200;
/** Before any time that masters can agree on. */
const LONG_AGO_MS = EPOCH_MS - 86_400_000;

export interface OperatorParts {
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  readonly hosts: readonly Host[];
  /** Keys of all members, also of those to come, and last the operators'. */
  readonly signers: readonly SimulatedSigner[];
  /** The newest view that a correct member is in. */
  readonly newest: () => Membership;
  readonly meanMs: number;
  /** Beyond crashes. */
  readonly isFaulty: (member: MemberIndex) => boolean;
}

export class Operator {
  readonly #parts: OperatorParts;
  readonly #hasher = new SimulatedHasher();
  /** Changes that were signed, by the digest of the view that each makes. */
  readonly #signed = new Map<string, SignedChange>();
  /** The same of those that nobody may take. */
  readonly #void = new Set<string>();
  /** What new members were given to begin with. */
  readonly told = new Map<MemberIndex, SignedChange>();
  /** All that was signed, rightly or not, ordered or not: liars get to know it. */
  readonly everSigned: SignedChange[] = [];
  #isOver = false;

  constructor(parts: OperatorParts) {
    this.#parts = parts;
  }

  start(): void {
    this.#look();
    this.#planChange();
  }

  /** No further changes; those who have become members are started all the same. */
  stop(): void {
    this.#isOver = true;
  }

  #look(): void {
    const { scheduler, newest } = this.#parts;
    const view = newest();
    const isVoid = this.#void.has(toHex(view.digest));
    assert(!isVoid, "no view is made with past keys, after its time, or without being ordered");
    const signed = this.#signed.get(toHex(view.digest));
    if (signed !== undefined) this.#startNew(view, signed);
    scheduler.after(LOOK_INTERVAL_MS, () => this.#look());
  }

  #startNew(view: Membership, signed: SignedChange): void {
    const { hosts } = this.#parts;
    for (let place = 0; place < view.n + view.learners.length; place++) {
      const member = view.numberOf(place);
      // One of the first members begins with the genesis.
      if (hosts[member]!.incarnation > 0 || this.told.has(member)) continue;
      this.told.set(member, signed);
      hosts[member]!.start();
    }
  }

  #planChange(): void {
    const { scheduler, prng, meanMs } = this.#parts;
    scheduler.after(prng.between(1, 2 * meanMs), () => {
      if (this.#isOver) return;
      this.#change();
      this.#planChange();
    });
  }

  #change(): void {
    const { prng, hosts, newest, signers, isFaulty } = this.#parts;
    const view = newest();
    const members = view.members.map((_, place) => view.numberOf(place));
    const next = Math.max(...members, ...view.learners, ...this.told.keys()) + 1;
    const mayAdd = next < signers.length - OPERATOR_KEYS;
    const mayRemove = members.length > MIN_MEMBERS;
    // One at a time: who came last must have its state.
    if ([...this.told.keys()].some((member) => members.includes(member) && !hosts[member]!.serving)) return;
    if (mayRemove && prng.chance(0.2)) {
      this.#draft(view, members.toSpliced(prng.below(members.length), 1));
      return;
    }
    if (prng.chance(0.3)) {
      this.#order(this.#sign(view, members, this.#drawOperators()), members);
      return;
    }
    const learner = view.learners[0];
    if (learner !== undefined && prng.chance(0.5)) {
      // Perhaps before it has the state: masters that are asked by a liar cannot know.
      this.#order(this.#sign(view, [...members, learner], undefined, view.learners.slice(1)), members);
      return;
    }
    if (mayAdd && prng.chance(0.3)) {
      this.#order(this.#sign(view, members, undefined, [...view.learners, next]), members);
      return;
    }
    if (!mayAdd && !mayRemove) return;
    const removes = mayRemove && (!mayAdd || prng.chance(0.4));
    const replaces = !removes && prng.chance(0.6);
    const gone = removes || replaces ? prng.pick(members) : -1;
    const staying = members.filter((member) => member !== gone);
    const n = staying.length + (removes ? 0 : 1);
    const coming = removes ? staying : [...staying, next];
    // Fewer members bear fewer that are faulty.
    if (staying.filter(isFaulty).length > faultsTolerated(n)) this.#draft(view, coming);
    else this.#order(this.#sign(view, coming), members);
  }

  /** A change that is signed, and thought better of. Liars only show it: they could have it ordered, as anybody can. */
  #draft(view: Membership, members: readonly MemberIndex[]): void {
    this.#sign(view, members, undefined, undefined, true);
  }

  #order(signed: SignedChange, members: readonly MemberIndex[]): void {
    const { prng, hosts } = this.#parts;
    const asked = prng.pick(members.filter((member) => hosts[member]!.running));
    if (asked === undefined) return;
    hosts[asked]!.input({ type: "submit", id: NOBODY, operation: { type: "changeMembers", ...signed } });
  }

  get #keys(): readonly SimulatedSigner[] {
    return this.#parts.signers.slice(-OPERATOR_KEYS);
  }

  /** Who signs what follows this view. */
  #operatorsOf(view: Membership): Operators {
    const signed = this.#signed.get(toHex(view.digest));
    return signed === undefined
      ? firstOperators(this.#parts.signers)
      : decodeViewChange(signed.change).operators;
  }

  #drawOperators(): Operators {
    const { prng } = this.#parts;
    const count = prng.between(1, OPERATOR_KEYS);
    const from = prng.below(OPERATOR_KEYS);
    const publicKeys = Array.from(
      { length: count },
      (_, i) => this.#keys[(from + i) % OPERATOR_KEYS]!.publicKey,
    );
    return { needed: prng.between(1, count), publicKeys };
  }

  /** Most have none, for before rules 19 the others are refused. */
  #drawExpiry(): number | undefined {
    const { prng, scheduler } = this.#parts;
    if (prng.chance(0.7)) return undefined;
    if (prng.chance(0.3)) return LONG_AGO_MS;
    return EPOCH_MS + Math.floor(scheduler.nowMs) + prng.below(VALID_MAX_MS);
  }

  /** By all that have to, or by those whose keys are in force no more, if there are any and they try it. */
  #sign(
    view: Membership,
    members: readonly MemberIndex[],
    operators: Operators = this.#operatorsOf(view),
    learners: readonly MemberIndex[] = view.learners,
    isDraft = false,
  ): SignedChange {
    const { clusterId, viewId, digest: previous } = view;
    const next = {
      clusterId,
      viewId: viewId + 1,
      previous,
      operators,
      members: [
        ...members.map((member) => this.#cardOf(member)),
        ...learners.map((member) => ({ ...this.#cardOf(member), isLearner: true })),
      ],
      expiresAtMs: this.#drawExpiry(),
    };
    const change = encodeViewChange(next);
    const inForce = this.#operatorsOf(view);
    const isPast = ({ publicKey }: SimulatedSigner) => indexOfKey(inForce.publicKeys, publicKey) < 0;
    const past = this.#keys.filter(isPast);
    const isForged = past.length > 0 && this.#parts.prng.chance(0.2);
    // As one who knows no other operators than those that have left.
    const signatories = signatoriesOf(
      isForged ? { needed: 1, publicKeys: past.map(({ publicKey }) => publicKey) } : inForce,
      operators,
    );
    const signed = (isForged ? past : this.#keys).reduce<SignedChange>(
      (before, key) => {
        const place = indexOfKey(signatories.publicKeys, key.publicKey);
        return place < 0 ? before : withSignature(signatories, before, place, key.sign(change));
      },
      { change, signature: new Uint8Array(0) },
    );
    const digest = toHex(membershipOf(next, this.#hasher).digest);
    // The same change may have been signed rightly before.
    if (!isForged && !isDraft && next.expiresAtMs !== LONG_AGO_MS) {
      this.#void.delete(digest);
      this.#signed.set(digest, signed);
    } else if (!this.#signed.has(digest)) this.#void.add(digest);
    this.everSigned.push(signed);
    return signed;
  }

  #cardOf(member: MemberIndex): MemberCard {
    const { publicKey } = this.#parts.signers[member]!;
    const address = { peerHost: `m${member}`, peerPort: 2380, tlsKeyFingerprint: "", clientUrls: [] };
    return { ...identityOf(member, publicKey), number: member, ...address };
  }
}

/** The operators of the first view. */
export function firstOperators(signers: readonly SimulatedSigner[]): Operators {
  return soleOperator(signers.at(-1)!.publicKey);
}

/** Name and id of a simulated member. */
export function identityOf(member: MemberIndex, publicKey: Uint8Array) {
  return { name: `m${member}`, id: BigInt(1000 + member), publicKey };
}
