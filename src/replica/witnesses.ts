/**
 * What members say of the views that followed their own. What operators have signed may never have been ordered, and a key that was taken
 * away still signs. So more than f members of each view put into the state that the next one came: whoever has the genesis alone
 * can tell by that what was from what somebody would like to have been.
 */
import { Reader, Writer } from "../base/codec.ts";
import { SIGNATURE_SIZE_BYTES, type Verifier } from "../base/crypto.ts";
import { successorStatement } from "../consensus/statements.ts";
import type { Store } from "../store/store.ts";
import type { ClusterRefusal } from "./cluster-operation.ts";
import type { SignedChange } from "./signed-change.ts";
import type { Views } from "./views.ts";

/** Views behind the newest one for which members that are still there say it. */
const ASKED_VIEWS = 8;

type Succession = readonly [before: Uint8Array, after: Uint8Array];

export interface Witness {
  /** Its place in the view before. */
  readonly member: number;
  /** Over both views. */
  readonly signature: Uint8Array;
}

/** What made a view, and the members of the one before that say so. */
export interface WitnessedChange extends SignedChange {
  readonly witnesses: readonly Witness[];
  /** So many prove it. */
  readonly neededWitnesses: number;
}

export interface WitnessesOptions {
  readonly store: Store;
  readonly verifier: Verifier;
  readonly views: Views;
}

export class Witnesses {
  readonly #options: WitnessesOptions;
  /** By the id of the view that came. */
  #byView: ReadonlyMap<number, readonly Witness[]> = new Map();

  constructor(options: WitnessesOptions) {
    this.#options = options;
  }

  /** Those of the view that came with this id. */
  of(viewId: number): readonly Witness[] {
    return this.#byView.get(viewId) ?? [];
  }

  /** What the operators signed for each view behind this one, in order, and who says that it came. */
  behind(viewId: number): readonly WitnessedChange[] {
    const { views } = this.#options;
    return views.changesBehind(viewId).map((signed, index) => {
      const before = Math.max(viewId, 1) + index;
      return {
        ...signed,
        witnesses: this.of(before + 1),
        neededWitnesses: views.withId(before)!.f + 1,
      };
    });
  }

  /** Whether the newest view has as many as prove that it came. */
  get areEnough(): boolean {
    const { views } = this.#options;
    const { viewId } = views.current.membership;
    return viewId === 1 || this.of(viewId).length > views.withId(viewId - 1)!.f;
  }

  /** The id of a view for which the word of this member, by its number, is wanted, with the digests that it signs; undefined for none. */
  wantedOf(number: number): { readonly viewId: number; readonly digests: Succession } | undefined {
    const { views } = this.#options;
    const newest = views.current.membership.viewId;
    for (let viewId = newest; viewId > Math.max(1, newest - ASKED_VIEWS); viewId--) {
      const place = this.#placeOf(number, viewId);
      if (place >= 0) return { viewId, digests: this.#digests(viewId) };
    }
    return undefined;
  }

  /** The place in the view before of a member that may say something of this one; -1 where its word is not needed. */
  #placeOf(number: number, viewId: number): number {
    const before = this.#options.views.withId(viewId - 1);
    const known = this.of(viewId);
    if (before === undefined || known.length > before.f) return -1;
    const place = before.placeOf(number);
    return known.some(({ member }) => member === place) ? -1 : place;
  }

  #digests(viewId: number): Succession {
    const { views } = this.#options;
    return [views.withId(viewId - 1)!.digest, views.withId(viewId)!.digest];
  }

  /** Executes what a member, by its number, says of a view; returns why it changes nothing, if so. */
  take(number: number, viewId: number, signature: Uint8Array): ClusterRefusal | undefined {
    const { views, store, verifier } = this.#options;
    if (viewId < 2 || views.withId(viewId) === undefined) return "malformed";
    const member = this.#placeOf(number, viewId);
    if (member < 0) return "known";
    const { publicKey } = views.withId(viewId - 1)!.members[member]!;
    const statement = successorStatement(...this.#digests(viewId));
    if (!verifier.verify(publicKey, statement, signature)) return "badSignature";
    store.addRow("witness", new Writer(96).u53(viewId).u8(member).raw(signature).finish());
    this.#add(viewId, { member, signature });
    return undefined;
  }

  #add(viewId: number, witness: Witness): void {
    this.#byView = new Map(this.#byView).set(viewId, [...this.of(viewId), witness]);
  }

  /** Takes up what is in the store. */
  load(): void {
    this.#byView = new Map();
    for (const row of this.#options.store.rowsOf("witness")) {
      const r = new Reader(row);
      this.#add(r.u53(), { member: r.u8(), signature: r.copy(SIGNATURE_SIZE_BYTES) });
      r.end();
    }
  }
}
