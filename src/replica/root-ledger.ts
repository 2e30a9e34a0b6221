/**
 * What members have signed of this member's last checkpoints, for the record alone (consensus/dissent.ts). A certificate does not do
 * for that: it may have fewer signatures than a quorum, or be overtaken before a false root comes.
 */
import { equalBytes } from "../base/bytes.ts";
import type { Core } from "../consensus/core.ts";
import { recordRoot } from "../consensus/dissent.ts";
import { checkpointStatement } from "../consensus/statements.ts";
import type { Signed } from "./signed-roots.ts";

const CHECKPOINTS_KEPT = 8;

interface Page {
  readonly cid: number;
  readonly root: Uint8Array;
  /** Signatures of the own root, by member; a quorum of them at most. */
  readonly agreeing: Map<number, Uint8Array>;
  /** The first other root that a member has signed. */
  readonly differing: Map<number, Signed>;
}

export class RootLedger {
  readonly #core: Core;
  #pages: Page[] = [];

  constructor(core: Core) {
    this.#core = core;
  }

  /** The own root is known; `byMember` has what others have signed before that. */
  open(cid: number, root: Uint8Array, byMember: readonly (readonly Signed[])[]): void {
    this.#pages = this.#pages.filter((page) => page.cid !== cid).slice(1 - CHECKPOINTS_KEPT);
    this.#pages.push({ cid, root, agreeing: new Map(), differing: new Map() });
    for (const [member, signed] of byMember.entries()) {
      const first = signed.find((one) => one.cid === cid);
      for (const one of [first, first?.other]) if (one !== undefined) this.take(member, one);
    }
  }

  /** Takes what `member` may have signed. Once a quorum agrees, those that differ come on record. */
  take(member: number, signed: Signed): void {
    const core = this.#core;
    const page = this.#pages.find(({ cid }) => cid === signed.cid);
    if (page === undefined) return;
    const { cid, root, agreeing, differing } = page;
    const agrees = equalBytes(root, signed.root);
    if (agrees ? agreeing.has(member) || agreeing.size >= core.quorum : differing.has(member)) return;
    const statement = checkpointStatement(core.membership.digest, cid, signed.root);
    if (!core.checker.signedBy(member, statement, signed.signature)) return;
    if (agrees) agreeing.set(member, signed.signature);
    else differing.set(member, signed);
    if (agreeing.size < core.quorum) return;
    const signatures = Array.from(agreeing, ([signer, signature]) => ({ member: signer, signature }));
    for (const [signer, other] of differing) {
      if (agrees || signer === member) recordRoot(core, signer, other, { cid, root, signatures });
    }
  }
}
