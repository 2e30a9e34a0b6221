/**
 * One transfer of a state (state-sync.ts). Nobody is chosen and nobody is waited for: each member is asked for the checkpoint that it
 * offers, at its own pace, and the first one that is complete is taken. What one has sent is not asked of the others
 * (store/gathered-state.ts). So whatever liars offer, send or keep back, it takes few more round trips than from one correct member alone.
 */
import { MAX_MEMBERS } from "../base/limits.ts";
import type { Core } from "../consensus/core.ts";
import type { Message } from "../consensus/messages.ts";
import { transferMs } from "../consensus/outbox.ts";
import { GatheredState } from "../store/gathered-state.ts";
import { StateInstaller, TransferError, type TransferRequest } from "../store/state-transfer.ts";
import type { Store } from "../store/store.ts";
import { isSame, type Offer } from "./checkpoint-offers.ts";
import { decodeRequest, encodeRequest, keyOf, takeReply } from "./state-requests.ts";

/** Requests under way to each member; fewer where parts are large (store/gathered-state.ts). */
export const REQUESTS_MAX = 32;
/** A transfer without progress for this long is given up; the next certificate starts another. */
const STALL_MS = 10_000;
/**
 * Each part that comes lets a transfer go on for this long, and for the time that its bytes take on a slow link: a trickle
 * of parts keeps none going.
 */
const PART_BUYS_MS = 50;
/** The checkpoint of a member that has handed out nothing for this long makes no other one outdated: its link may have failed. */
const SILENT_MS = 5_000;
/** Chunks that are gone through in the time of one unit of work (consensus/work-budget.ts). */
const CHUNKS_PER_UNIT = 64;

export interface TransferHost {
  readonly core: Core;
  readonly store: Store;
  /** Whether the own state has turned out wrong, and is not put right yet. */
  isInDoubt(): boolean;
  started(cid: number): void;
  /** `work` has something to do. */
  workAhead(): void;
}

/** A checkpoint whose certificates are sound, with what has come of it. */
export interface Fetched extends Offer {
  readonly installer: StateInstaller;
}

interface Source {
  /** What the member offers now. */
  offer: Offer;
  /** The members that have signed its root. */
  signers: readonly number[];
  /** What it is asked for: an earlier offer while parts of that are on their way, which a slow link would else carry in vain. */
  fetched: Fetched;
  /**
   * Requests under way, by their keys, with the round in which they were sent. One that was refused or answered wrongly keeps its place
   * until the next round, so that such a member is not asked without end.
   */
  readonly asked: Map<string, { readonly round: number; isOpen: boolean }>;
  /** The newest checkpoint that this member has offered. */
  newestCid: number;
  /** It has gone back to an older one, and can hand out the same again and again: that keeps no transfer going. */
  hasGoneBack: boolean;
  progressAtMs: number;
}

export class Transfer {
  readonly #host: TransferHost;
  readonly #round: () => number;
  readonly #gathered: GatheredState;
  /** By member. */
  readonly #sources = new Map<number, Source>();
  /** Members that may have to be asked for more, in the order in which `work` comes to them. */
  readonly #due = new Set<number>();
  readonly #earlyUntilMs: number;
  #progressAtMs: number;

  /**
   * @param round that of the last `rollCall` (state-requests.ts)
   * @param patienceMs for how long offers may still be on their way
   */
  constructor(host: TransferHost, round: () => number, patienceMs: number) {
    this.#host = host;
    this.#round = round;
    this.#gathered = new GatheredState(host.store);
    this.#earlyUntilMs = host.core.monotonicMs + patienceMs;
    this.#progressAtMs = host.core.monotonicMs;
  }

  get suppliers(): number[] {
    return [...this.#sources.keys()];
  }

  get isStalled(): boolean {
    return this.#host.core.monotonicMs - this.#progressAtMs > STALL_MS;
  }

  /**
   * The oldest checkpoint that may be taken. One is outdated where more than f members hand out newer ones: a liar could else be
   * first with one old state after the other, behind which the logs are cut. While offers may still be on their way, more than f
   * members must have none that is newer.
   */
  get cid(): number {
    const { membership, monotonicMs } = this.#host.core;
    const all = [...this.#sources.values()].sort((a, b) => b.offer.certificate.cid - a.offer.certificate.cid);
    const lively = all.filter(({ progressAtMs }) => monotonicMs - progressAtMs < SILENT_MS);
    const isEarly = monotonicMs < this.#earlyUntilMs;
    const newer = isEarly ? Math.min(membership.f, all.length - 1 - membership.f) : membership.f;
    return (lively[newer] ?? all.at(-1))?.offer.certificate.cid ?? 0;
  }

  /** Whether a correct member offers a checkpoint that is no older, and one a checkpoint that is no newer. */
  #isAmongCorrect({ offer: { certificate } }: Source): boolean {
    const { f } = this.#host.core.membership;
    const ahead = [...this.#sources.values()].map(({ offer }) => offer.certificate.cid - certificate.cid);
    return ahead.filter((by) => by >= 0).length > f && ahead.filter((by) => by <= 0).length > f;
  }

  /** Liars can certify the root of a member that has executed wrongly. It gives way to one with more signatures, or else with more offers. */
  #isOutvoted(source: Source): boolean {
    const { cid } = source.offer.certificate;
    const rivals = [...this.#sources.values()].filter(({ offer }) => offer.certificate.cid === cid);
    const rankOf = ({ offer }: Source) => {
      const same = rivals.filter((each) => isSame(each.offer.certificate, offer.certificate));
      return (
        same.reduce((most, { signers }) => Math.max(most, signers.length), 0) * MAX_MEMBERS + same.length
      );
    };
    return rivals.some(
      (each) => !isSame(each.offer.certificate, source.offer.certificate) && rankOf(each) > rankOf(source),
    );
  }

  /**
   * The signature of a member whose state went wrong may be that of the wrong state. More than f others must stand for a root then.
   * To offer it will do: the right one may have no more than f+1 signatures either, with this member's among them.
   */
  #restsOnOwnWord({ offer: { certificate } }: Source): boolean {
    if (!this.#host.isInDoubt()) return false;
    const { self, membership } = this.#host.core;
    const same = [...this.#sources.values()].filter(({ offer }) => isSame(offer.certificate, certificate));
    const others = new Set(same.flatMap(({ offer, signers }) => [offer.from, ...signers]));
    others.delete(self);
    return others.size <= membership.f;
  }

  /** The checkpoint of this instance, if it is fetched of anybody. */
  find(cid: number): Offer | undefined {
    return [...this.#sources.values()].find(({ offer }) => offer.certificate.cid === cid)?.offer;
  }

  follows({ from, certificate }: Offer): boolean {
    const source = this.#sources.get(from);
    return source !== undefined && isSame(source.offer.certificate, certificate);
  }

  /** From now on that member is asked for this checkpoint, which must be sound. */
  follow(offer: Offer): void {
    const { core } = this.#host;
    const { from } = offer;
    const { cid } = offer.certificate;
    const source = this.#sources.get(from) ?? {
      offer,
      fetched: this.#begin(offer),
      asked: new Map(),
      signers: [],
      newestCid: 0,
      hasGoneBack: false,
      progressAtMs: 0,
    };
    // To go to and fro between two is paid for, and fills no log.
    if (cid <= source.newestCid)
      core.budget.charge(from, source.fetched.installer.chunkCount / CHUNKS_PER_UNIT);
    else if (this.find(cid) === undefined) this.#host.started(cid);
    source.offer = offer;
    source.signers = core.checker.rootSignatures(offer.certificate).map(({ member }) => member);
    source.hasGoneBack ||= cid <= source.newestCid;
    source.newestCid = Math.max(source.newestCid, cid);
    this.#sources.set(from, source);
    this.#noteProgress(source, 0);
  }

  #begin(offer: Offer): Fetched {
    const { from, certificate } = offer;
    return {
      ...offer,
      installer: new StateInstaller(this.#host.store, certificate.root, this.#gathered, from),
    };
  }

  /** Whether a member can be asked for what it offers now. Behind its first refusal no more parts of the checkpoint before come. */
  #hasMovedOn(source: Source): boolean {
    const { offer, fetched, asked } = source;
    if (isSame(offer.certificate, fetched.certificate)) return true;
    if (asked.size > 0 && [...asked.values()].every(({ isOpen }) => isOpen)) return false;
    source.fetched = this.#begin(offer);
    asked.clear();
    return true;
  }

  /** Fetches no more the checkpoints that do not pass. */
  keepOnly(passes: (cid: number) => boolean): void {
    for (const [member, { offer }] of this.#sources) {
      if (!passes(offer.certificate.cid)) this.#sources.delete(member);
    }
  }

  /** What one member has sent may complete another's checkpoint, and what was outdated may be so no more. */
  tick(): void {
    for (const member of this.#sources.keys()) this.#lookAt(member);
  }

  onReply(from: number, message: Extract<Message, { type: "stateReply" }>): void {
    const source = this.#sources.get(from);
    // First: other bytes may be megabytes, and their key is text of four times that.
    const request = decodeRequest(message.request);
    if (source === undefined || request === undefined) return;
    if (message.cid === 0 && request.type === "node") this.#onRollCall(source, request.number);
    else if (message.cid === source.fetched.certificate.cid)
      this.#onPart(source, keyOf(message.request), request, message.reply);
  }

  /** Replies come in order: what was asked before this round is lost. So no timer asks twice for what a slow link still carries. */
  #onRollCall({ asked }: Source, answeredRound: number): void {
    if (answeredRound > this.#round()) return;
    for (const [key, { round }] of asked) if (round < answeredRound) asked.delete(key);
  }

  #onPart(source: Source, key: string, request: TransferRequest, part: Uint8Array): void {
    const { core } = this.#host;
    const asked = source.asked.get(key);
    if (asked?.isOpen !== true) return;
    asked.isOpen = false;
    if (part.length === 0) return;
    try {
      takeReply(source.fetched.installer, request, part);
    } catch (error) {
      if (!(error instanceof TransferError)) throw error;
      core.report("untrue", source.offer.from, `state transfer: ${error.message}`);
      return;
    }
    source.asked.delete(key);
    this.#noteProgress(source, PART_BUYS_MS + transferMs(part.length));
  }

  #noteProgress(source: Source, boughtMs: number): void {
    const { monotonicMs } = this.#host.core;
    source.progressAtMs = monotonicMs;
    if (!source.hasGoneBack) this.#progressAtMs = Math.min(monotonicMs, this.#progressAtMs + boughtMs);
    this.#lookAt(source.offer.from);
  }

  #lookAt(member: number): void {
    this.#due.add(member);
    this.#host.workAhead();
  }

  /** Asks members for more, until one slice of comparing is done. Gives a checkpoint of which all is here. */
  work(): Fetched | undefined {
    const { cid } = this;
    const { application, monotonicMs } = this.#host.core;
    // Parts would pile up in memory. That wait is no fault of those who hand them out.
    const waitsForDisk = application.isStateUnwritten();
    if (waitsForDisk) this.#progressAtMs = monotonicMs;
    for (const member of this.#due) {
      this.#due.delete(member);
      const source = this.#sources.get(member);
      if (source === undefined) continue;
      const isOutdated = source.offer.certificate.cid < cid;
      if (waitsForDisk || isOutdated || this.#isOutvoted(source) || this.#restsOnOwnWord(source)) {
        // Who is not asked is not silent.
        source.progressAtMs = monotonicMs;
        continue;
      }
      if (!this.#hasMovedOn(source)) continue;
      const { installer } = source.fetched;
      const requests = installer.requests(REQUESTS_MAX, this.#isAmongCorrect(source));
      if (installer.isComplete) return source.fetched;
      this.#ask(source, requests);
      if (requests.length > 0 && !installer.isComparing) continue;
      this.#noteProgress(source, STALL_MS);
      break;
    }
    return undefined;
  }

  #ask({ fetched: { from, certificate }, asked }: Source, requests: readonly TransferRequest[]): void {
    for (const each of requests) {
      // What another member has sent first still takes its room on this one's link.
      if (asked.size >= requests.length) return;
      const request = encodeRequest(each);
      const key = keyOf(request);
      if (asked.has(key)) continue;
      asked.set(key, { round: this.#round(), isOpen: true });
      this.#host.core.send(from, { type: "stateRequest", cid: certificate.cid, request });
    }
  }
}
