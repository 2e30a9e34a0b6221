/**
 * Checks that a member that was convicted has no part in anything any more: whoever has executed that tells it nothing but
 * the proof and who the members are now, and nothing that it gets ordered later changes the state.
 */
import type { MemberIndex } from "../../../src/replica/contract.ts";
import { unwrap } from "../../../src/replica/envelope.ts";
import type { Report } from "../history.ts";
import { kindOf } from "../message-kinds.ts";
import type { Change } from "./changes.ts";
import { byzantineMark, valueTag } from "./validity.ts";

export class ShutOutChecker {
  readonly #report: Report;
  /** Whom each member has shut out in its present life. */
  readonly #shutOut = new Map<MemberIndex, Set<MemberIndex>>();
  /** The same, of the instance that it executes. */
  readonly #justNow = new Map<MemberIndex, MemberIndex[]>();
  /** The instance in which each was convicted. */
  readonly #convictedIn = new Map<MemberIndex, number>();

  constructor(report: Report) {
    this.#report = report;
  }

  restarted(member: MemberIndex): void {
    this.#shutOut.delete(member);
    this.#justNow.delete(member);
  }

  convicted(by: MemberIndex, member: MemberIndex): void {
    this.#justNow.set(by, [...(this.#justNow.get(by) ?? []), member]);
  }

  /** The instance is executed in which the member has convicted others, if it has. */
  executed(by: MemberIndex, cid: number): void {
    for (const member of this.#justNow.get(by) ?? []) {
      if (!this.#convictedIn.has(member)) this.#convictedIn.set(member, cid);
      this.#shutOut.set(by, (this.#shutOut.get(by) ?? new Set()).add(member));
    }
    this.#justNow.delete(by);
  }

  /** Whose operations the instance does not execute: those that were convicted in earlier ones. */
  before(cid: number): ReadonlySet<MemberIndex> {
    return new Set(
      [...this.#convictedIn].filter(([, convictedIn]) => convictedIn < cid).map(([member]) => member),
    );
  }

  sent(from: MemberIndex, to: MemberIndex, bytes: Uint8Array): void {
    if (this.#shutOut.get(from)?.has(to) !== true || kindOf(bytes) === "proof") return;
    if (unwrap(bytes).type === "announcement") return;
    this.#report({ checker: "shutOut", message: `member ${from} speaks with ${to}, which it has shut out` });
  }

  /** @param lastRevision that an instance made; undefined where nobody was seen to execute it */
  judge(changes: readonly Change[], lastRevision: (cid: number) => number | undefined): void {
    for (const [member, cid] of this.#convictedIn) {
      const revision = lastRevision(cid);
      if (revision === undefined) continue;
      const mark = byzantineMark(member);
      const later = changes.find(
        (change) =>
          change.revision > revision &&
          change.events.some(({ type, kv }) => type === "put" && valueTag(kv.value).startsWith(mark)),
      );
      if (later === undefined) continue;
      this.#report({
        checker: "shutOut",
        message: `member ${member} was convicted in instance ${cid}, and has changed revision ${later.revision}, after ${revision}`,
      });
    }
  }
}
