/** What happened here in the last minutes, for whoever opens the page of this master. */
import type { TraceEvent } from "../replica/contract.ts";
import type { Difference } from "../store/differences.ts";
import type { FaultCount, Happening, Sample } from "./contract.ts";

const SAMPLES_KEPT = 300;
const HAPPENINGS_KEPT = 100;
/** On a busy machine some healthy master is waited for in most seconds, but the same one seldom for more than ten. */
const SLOW_SAMPLES = 27;
const SLOW_OF_SAMPLES = 30;

/** What a sample is made of: counters, and how far this master is. */
export interface Reading {
  readonly revision: number;
  readonly lastDecided: number;
  /** Longest wait of a request since the last reading. */
  readonly waitMs: number;
  readonly isServing: boolean;
}

export class Recent {
  readonly #nameOf: (member: number) => string;
  readonly #self: string;
  #samples: readonly Sample[] = [];
  #happenings: readonly Happening[] = [];
  /** Not told to anybody yet. */
  #news: Happening[] = [];
  /** Of each member by kind, in the order in which they were first seen. */
  readonly #faults = new Map<number, Map<string, FaultCount>>();
  #waitedFor: readonly (number | undefined)[] = [];
  #revision: number | undefined;
  #failed = 0;

  constructor(nameOf: (member: number) => string, self: string) {
    this.#nameOf = nameOf;
    this.#self = self;
  }

  get samples(): readonly Sample[] {
    return this.#samples;
  }

  /** What was told so far. */
  get happenings(): readonly Happening[] {
    return this.#happenings;
  }

  /** What happened since this was asked last. */
  takeNews(): readonly Happening[] {
    const news = this.#news;
    this.#news = [];
    this.#happenings = [...this.#happenings, ...news].slice(-HAPPENINGS_KEPT);
    return news;
  }

  faultsOf(member: number): readonly FaultCount[] {
    return [...(this.#faults.get(member)?.values() ?? [])];
  }

  failed(count: number): void {
    this.#failed += count;
  }

  /** Ends a second. */
  sample(atMs: number, { revision, lastDecided, waitMs, isServing }: Reading): Sample {
    // What a master catches up with was written before.
    const writes = Math.max(0, revision - (this.#revision ?? revision));
    this.#revision = isServing ? revision : undefined;
    const sample = { atMs, writes, waitMs: Math.round(waitMs), failed: this.#failed, lastDecided };
    this.#failed = 0;
    this.#samples = [...this.#samples.slice(1 - SAMPLES_KEPT), sample];
    return sample;
  }

  /** Once a second: the member because of which there are no fast instances, if that is so. */
  waitsFor(member: number | undefined): void {
    this.#waitedFor = [...this.#waitedFor.slice(1 - SLOW_OF_SAMPLES), member];
  }

  /** Whether it was this one nearly all through the last half minute. */
  isSlow(member: number): boolean {
    return this.#waitedFor.filter((one) => one === member).length >= SLOW_SAMPLES;
  }

  /** For how long this master has decided more than that, to the second. */
  behindMs(decided: number, nowMs: number): number {
    const since = this.#samples.find(({ lastDecided }) => lastDecided > decided);
    return since === undefined ? 0 : Math.max(0, nowMs - since.atMs);
  }

  note(text: string, isBad = false): void {
    if (this.#news.length < HAPPENINGS_KEPT) this.#news.push({ atMs: Date.now(), text, isBad });
  }

  trace(event: TraceEvent): void {
    switch (event.kind) {
      case "regency":
        this.note(`${this.#nameOf(event.leader)} leads now (regency ${event.regency})`);
        break;
      case "stop":
        this.note(`${this.#self} asked for another leader: ${event.reason}`);
        break;
      case "misbehaviour":
        this.#misbehaved(event.member, event.fault, event.what);
        break;
      case "convicted":
        this.note(
          `${this.#nameOf(event.member)} was caught by ${this.#nameOf(event.by)}: it ${event.what}`,
          true,
        );
        break;
      case "dissented":
        this.note(`${this.#nameOf(event.member)} ${event.what}`, true);
        break;
      case "transfer":
        if (event.phase === "start") this.note(`${this.#self} takes the state over from the other masters`);
        break;
      case "diverged":
        this.note(
          event.sinceBeginning
            ? `${this.#self} began with another state than the others, and takes theirs`
            : `${this.#self} executed instance ${event.cid} otherwise than the others did, and puts it right`,
          true,
        );
        break;
      case "miswritten":
        if (event.operations.length > 0)
          this.note(`${this.#self} had executed this otherwise: ${event.operations.join(" or ")}`, true);
        break;
      case "damaged":
        this.note(`${this.#self} found its own data to be wrong: ${event.what}`, true);
        break;
      case "mended":
        this.note(`${this.#self} has mended its data: ${valuesIn(event.differences)}`);
        break;
      case "view":
        this.note(`the masters have changed: this is view ${event.viewId}`);
        break;
      case "settings":
        this.note("the settings of the cluster have changed");
        break;
      default:
    }
  }

  /** One line for each kind: a liar has many, and would push out all else. */
  #misbehaved(member: number, fault: string, what: string): void {
    const faults = this.#faults.get(member) ?? new Map<string, FaultCount>();
    this.#faults.set(member, faults);
    const count = (faults.get(fault)?.count ?? 0) + 1;
    faults.set(fault, { fault, count, what, atMs: Date.now() });
    if (count === 1) this.note(`${this.#nameOf(member)} did what no correct master does: ${what}`, true);
  }
}

/** Which values were wrong: by key, never what they are. */
function valuesIn(differences: readonly Difference[]): string {
  const [first] = differences;
  if (first === undefined) return "no value in it was wrong";
  const key = Buffer.from(first.key, "latin1").toString();
  const others = differences.length === 1 ? "" : ` and ${differences.length - 1} more`;
  return `revision ${first.revision} of ${key}${others}`;
}
