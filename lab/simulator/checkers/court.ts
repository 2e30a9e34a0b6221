/**
 * Who is convicted, in all views: no correct member, neither by the members nor by a judge who reads all that was sent (judge.ts);
 * and everybody against whom a correct member holds a proof, or was given one (witness.ts).
 * It also takes the time from a lie to the isolation of the liar.
 */
import type { Fault } from "../../../src/consensus/fault.ts";
import type { Membership } from "../../../src/consensus/membership.ts";
import type { MemberIndex, TraceEvent } from "../../../src/replica/contract.ts";
import { FLAW_RULES, rulesForMisfit } from "../../../src/replica/proof-rules.ts";
import type { Cluster } from "../cluster.ts";
import type { Report, Violation } from "../history.ts";
import { kindOf, ofView } from "../message-kinds.ts";
import type { FaultyMember } from "../options.ts";
import { mayBeBlamed } from "./blame.ts";
import type { Judge } from "./judge.ts";
import type { Witness } from "./witness.ts";

/** A Byzantine member that has sent what convicts it, if it all comes together. */
export interface Liar {
  /** Its first such lie. */
  readonly what: string;
  /** Whether a correct member was given what proves a lie of it, or has found that. */
  readonly isWitnessed: boolean;
  /** From then until the last member that executed its conviction had done so; undefined where none did. */
  readonly isolatedAfterMs: number | undefined;
  /** Why one that is witnessed is not convicted. */
  readonly escape: Escape | undefined;
}

export type Escape =
  "rules were held back" | "it had overspent" | "the holder restarted" | "the holder failed or left";

type World = Pick<Cluster, "viewOf" | "makeJudge" | "makeWitness" | "positionOf" | "scheduler">;

const WITNESSED: ReadonlySet<string | undefined> = new Set([
  "propose",
  "write",
  "accept",
  "decided",
  "stopData",
  "sync",
  "bundle",
]);

export class Court {
  readonly #world: World;
  readonly #report: Report;
  /** A wrong clock excuses no signature. */
  readonly #excused: ReadonlyMap<MemberIndex, FaultyMember>;
  readonly #views = new Map<number, { readonly view: Membership; readonly judge: Judge }>();
  readonly #lies = new Map<MemberIndex, { readonly what: string; readonly atMs: number }>();
  /** Against whom each member has found a proof in its present life, and of what. */
  readonly #found = new Map<MemberIndex, Map<MemberIndex, string>>();
  /** Against whom each has one on its disk, in any life, and the rules with which it counts at the latest. */
  readonly #logged = new Map<MemberIndex, Map<MemberIndex, number>>();
  /** As `#found`, for proofs that each was given, whether it has noticed or not. */
  readonly #given = new Map<MemberIndex, Map<MemberIndex, string>>();
  readonly #witnesses = new Map<MemberIndex, { readonly viewId: number; readonly witness: Witness }>();
  readonly #witnessed = new Set<MemberIndex>();
  /** Against whom somebody had a proof as it restarted. */
  readonly #forgotten = new Set<MemberIndex>();
  /** Who has caused each member more work than it may, in its present life: that one has not read all that it said. */
  readonly #overspent = new Map<MemberIndex, Set<MemberIndex>>();
  /** When each member first executed the conviction of another, by the convicted one. */
  readonly #convictedAtMs = new Map<MemberIndex, Map<MemberIndex, number>>();
  /** All that was put on record against anybody, in the words of the members. */
  readonly records = new Set<string>();
  #rules: number;
  #last: Uint8Array | undefined;

  constructor(world: World, faulty: readonly FaultyMember[], report: Report, firstRules = 1) {
    this.#rules = firstRules;
    this.#world = world;
    this.#report = report;
    this.#excused = new Map(faulty.filter(({ kind }) => kind !== "clock").map((one) => [one.member, one]));
  }

  get liars(): Liar[] {
    return [...this.#lies].map(([member, { what, atMs }]) => {
      const times = this.#convictedAtMs.get(member);
      const isWitnessed = this.#witnessed.has(member);
      const isolatedAfterMs = times && Math.max(...times.values()) - atMs;
      return { what, isWitnessed, isolatedAfterMs, escape: this.escapeOf(member) };
    });
  }

  /** For a run in which `close` has found nothing. Undefined where the member is convicted, or nobody had a proof. */
  escapeOf(member: MemberIndex): Escape | undefined {
    if (!this.#witnessed.has(member) || this.#convictedAtMs.has(member)) return undefined;
    if ([...this.#logged.values()].some((logged) => (logged.get(member) ?? 0) > this.#rules))
      return "rules were held back";
    if ([...this.#given].some(([by, given]) => given.has(member) && this.#overspent.get(by)?.has(member)))
      return "it had overspent";
    // All else is held by members that `close` does not ask, or whose disks do not count.
    return this.#forgotten.has(member) ? "the holder restarted" : "the holder failed or left";
  }

  /** Anybody sends this. */
  sent(from: MemberIndex, bytes: Uint8Array): void {
    // A broadcast is sent to each member in turn.
    if (this.#last === bytes) return;
    this.#last = bytes;
    const message = ofView(bytes);
    if (message === undefined) return;
    const known = this.#views.get(message.viewId) ?? this.#open(message.viewId);
    known?.judge.sent(known.view.placeOf(from), message.bytes);
  }

  /** This comes to a member that is believed. */
  delivered(to: MemberIndex, from: MemberIndex, bytes: Uint8Array): void {
    if (this.#excused.get(from)?.kind !== "byzantine" || this.#convictedAtMs.has(from)) return;
    const message = WITNESSED.has(kindOf(bytes)) ? ofView(bytes) : undefined;
    if (message === undefined) return;
    const { viewId } = message;
    const view = this.#views.get(viewId)?.view;
    const position = this.#world.positionOf(to, viewId);
    if (view === undefined || position === undefined) return;
    if ([to, from].some((member) => view.placeOf(member) < 0 || view.placeOf(member) >= view.n)) return;
    if (this.#witnesses.get(to)?.viewId !== viewId)
      this.#witnesses.set(to, { viewId, witness: this.#world.makeWitness(view, to) });
    const lie = this.#witnesses.get(to)!.witness.delivered(view.placeOf(from), message.bytes, position);
    if (lie === undefined) return;
    this.#witnessed.add(from);
    this.#given.set(to, (this.#given.get(to) ?? new Map()).set(from, lie));
  }

  #open(viewId: number) {
    const view = this.#world.viewOf(viewId);
    if (view === undefined) return undefined;
    const judge = this.#world.makeJudge(view, (place, ...found) =>
      this.#guilty(view.numberOf(place), ...found),
    );
    this.#views.set(viewId, { view, judge });
    return { view, judge };
  }

  #guilty(member: MemberIndex, what: string, isProof: boolean): void {
    const faulty = this.#excused.get(member);
    if (faulty === undefined) this.#wrong(`the correct member ${member} would be convicted: it ${what}`);
    else if (isProof && faulty.kind === "byzantine" && !this.#lies.has(member)) {
      this.#lies.set(member, { what, atMs: this.#world.scheduler.nowMs });
    }
  }

  /** What a member that is believed says of itself. */
  traced(by: MemberIndex, event: TraceEvent): void {
    switch (event.kind) {
      case "decided":
        for (const { judge } of this.#views.values()) judge.values.decided(event.cid, event.digest);
        break;
      case "settings":
        this.#rules = Math.max(this.#rules, event.rules);
        break;
      case "misbehaviour":
        if (event.fault === "overspent")
          this.#overspent.set(by, (this.#overspent.get(by) ?? new Set<MemberIndex>()).add(event.member));
        if (event.fault !== "contradiction" && !this.#convictsAlone(event)) break;
        this.#witnessed.add(event.member);
        this.#found.set(by, (this.#found.get(by) ?? new Map()).set(event.member, event.what));
        break;
      case "proofLogged": {
        this.#witnessed.add(event.member);
        // The others may lose their disks.
        if (this.#excused.has(by)) break;
        const logged = this.#logged.get(by) ?? new Map<MemberIndex, number>();
        this.#logged.set(
          by,
          logged.set(event.member, Math.min(event.rules, logged.get(event.member) ?? Infinity)),
        );
        break;
      }
      case "transfer":
      case "mended":
        // The votes of the instance in progress go with the state.
        this.#witnesses.delete(by);
        break;
      case "convicted":
        this.records.add(`${event.member} ${event.what}`);
        this.#convicted(by, event.member, event.what);
        break;
      case "dissented":
        this.records.add(`${event.member} ${event.what}`);
        if (!this.#excused.has(event.member))
          this.#wrong(`the correct member ${event.member} is on record: it ${event.what}`);
        break;
      case "refused":
        if (!this.#excused.has(by)) this.#wrong(`member ${by} was about to sign ${event.what}`);
        break;
      case "forgotten":
        if (!this.#excused.has(by))
          this.#wrong(`member ${by} takes its log for an old one, for a ${event.what}`);
        break;
      default:
    }
  }

  #convictsAlone({ isFlaw, misfit }: Fault): boolean {
    return isFlaw ? this.#rules >= FLAW_RULES : misfit !== undefined && this.#rules >= rulesForMisfit(misfit);
  }

  #convicted(by: MemberIndex, member: MemberIndex, what: string): void {
    const times = this.#convictedAtMs.get(member) ?? new Map<MemberIndex, number>();
    if (!times.has(by)) this.#convictedAtMs.set(member, times.set(by, this.#world.scheduler.nowMs));
    const faulty = this.#excused.get(member);
    // Also one that has lost what its disk had confirmed keeps quiet until that cannot show.
    if (faulty === undefined || !mayBeBlamed(faulty))
      this.#wrong(`member ${member} was convicted, and is no liar: it ${what}`);
  }

  #wrong(message: string): void {
    this.#report({ checker: "judge", message });
  }

  /** What had not reached its disk is gone. */
  restarted(member: MemberIndex): void {
    for (const proofs of [this.#found, this.#given])
      for (const liar of proofs.get(member)?.keys() ?? []) this.#forgotten.add(liar);
    this.#found.delete(member);
    this.#given.delete(member);
    this.#overspent.delete(member);
    this.#witnesses.delete(member);
  }

  /** Nor is what its disk had. */
  lost(member: MemberIndex): void {
    this.#logged.delete(member);
  }

  /** The proofs of this member against those that are not convicted. */
  #unpunished(by: MemberIndex): Violation[] {
    const open = <T>(proofs: ReadonlyMap<MemberIndex, T> | undefined) =>
      [...(proofs ?? [])].filter(([member]) => !this.#convictedAtMs.has(member));
    const found = open(this.#found.get(by)).map(([member, what]) => ({
      checker: "court",
      message: `member ${by} has a proof against ${member}, which is not convicted: ${what}`,
    }));
    const given = open(this.#given.get(by))
      .filter(([member]) => !this.#overspent.get(by)?.has(member))
      .map(([member, what]) => ({
        checker: "witness",
        message: `member ${by} got from ${member}, which is not convicted, ${what}`,
      }));
    const logged = open(this.#logged.get(by))
      .filter(([, rules]) => this.#rules >= rules)
      .map(([member]) => ({
        checker: "court",
        message: `member ${by} has logged a proof against ${member}, which is not convicted`,
      }));
    return [...found, ...given, ...logged];
  }

  /** Whether this member holds a proof against one that is not convicted yet. */
  waitsFor(by: MemberIndex): boolean {
    return this.#unpunished(by).length > 0;
  }

  /** These members have had the time to order all that they have found. */
  close(members: readonly { readonly member: MemberIndex }[]): void {
    for (const { member } of members)
      for (const violation of this.#unpunished(member)) this.#report(violation);
  }
}
