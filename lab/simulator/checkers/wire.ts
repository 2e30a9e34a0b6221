/**
 * Hands what is sent to the checkers that read the wire. Each view is an agreement of its own, with its own regencies and
 * quorums: so it has its own promises, and its own votes behind its decisions.
 */
import type { Membership } from "../../../src/consensus/membership.ts";
import type { MemberIndex } from "../../../src/replica/contract.ts";
import type { Cluster } from "../cluster.ts";
import type { Report } from "../history.ts";
import { ofView } from "../message-kinds.ts";
import { DecidedLog } from "./decided-log.ts";
import { EvidenceChecker } from "./evidence.ts";
import { type DurableLog, OnDiskChecker } from "./on-disk.ts";
import { PromiseChecker } from "./promises.ts";

type World = Pick<Cluster, "viewOf" | "byzantine"> & {
  readonly hosts: readonly { readonly log: DurableLog }[];
};

interface Checkers {
  readonly view: Membership;
  readonly promises: PromiseChecker;
  readonly evidence: EvidenceChecker;
}

/** Members are named by their numbers. */
export class Wire {
  readonly log = new DecidedLog();
  readonly #world: World;
  readonly #forgetful: ReadonlySet<MemberIndex>;
  readonly #report: Report;
  readonly #views = new Map<number, Checkers>();
  /** Those of the view in which each member is. */
  readonly #present = new Map<MemberIndex, Checkers>();
  readonly #onDisk: readonly (OnDiskChecker | undefined)[];
  #last: Uint8Array | undefined;

  /** @param forgetful who need not keep promises */
  constructor(world: World, forgetful: ReadonlySet<MemberIndex>, report: Report) {
    this.#world = world;
    this.#forgetful = forgetful;
    this.#report = report;
    this.#onDisk = world.hosts.map(({ log }, member) =>
      forgetful.has(member) ? undefined : new OnDiskChecker(member, log, report),
    );
  }

  #of(viewId: number): Checkers | undefined {
    if (this.#views.has(viewId)) return this.#views.get(viewId);
    const view = this.#world.viewOf(viewId);
    if (view === undefined) return undefined;
    const report: Report = ({ checker, message }) =>
      this.#report({ checker, message: `${message} (view ${viewId})` });
    const liars = new Set([...this.#world.byzantine].filter((member) => view.placeOf(member) >= 0));
    const promises = new PromiseChecker(this.#forgetful, report);
    const checkers = { view, promises, evidence: new EvidenceChecker(view.n, view.quorum, liars, report) };
    this.#views.set(viewId, checkers);
    return checkers;
  }

  /** A member starts in this view, or goes on to it. */
  entered(member: MemberIndex, viewId: number): void {
    this.#present.set(member, this.#of(viewId)!);
  }

  /** A member that keeps its promises all the same has lost its disk. */
  lost(member: MemberIndex): void {
    this.#onDisk[member]?.lost();
  }

  /** Anybody sends this. */
  sent(member: MemberIndex, bytes: Uint8Array): void {
    // A broadcast is sent to each member in turn.
    if (this.#last === bytes) return;
    this.#last = bytes;
    const message = ofView(bytes);
    const checkers = message && this.#of(message.viewId);
    if (message === undefined || checkers === undefined) return;
    checkers.promises.sent(member, message.bytes);
    this.#onDisk[member]?.sent(message.viewId, message.bytes);
    if (checkers.view.placeOf(member) >= 0) checkers.evidence.sent(member, message.bytes);
    this.log.sent(checkers.view, message.bytes);
  }

  /** A correct member has decided. */
  decided(member: MemberIndex, cid: number, digest: Uint8Array): void {
    const { promises, evidence } = this.#present.get(member)!;
    promises.decided(member, cid, digest);
    evidence.decided(member, cid, digest);
    this.log.decided(cid, digest);
  }

  /** A correct member has executed. */
  executed(member: MemberIndex, cid: number): void {
    this.#present.get(member)!.promises.executed(member, cid);
  }
}
