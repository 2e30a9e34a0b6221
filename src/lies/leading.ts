/** Lies of a leader, and of a change of leaders, that convict the liar: no correct master signs that, whatever it knows. */
import { syncStatementOf } from "../consensus/contradictions.ts";
import { decodeStopDataBody, encodeStopDataBody, type StopDataBody } from "../consensus/messages.ts";
import { stopDataStatement } from "../consensus/statements.ts";
import { isMisled, type LiarSelf, type Lie, otherProposal, spoilt, stopAfter } from "./lie.ts";
import { proposing } from "./untruths.ts";

/** Gives up the lead once it has voted, and tells the next leader something else than its own replica would. */
function reporting(
  about: string,
  change: (report: StopDataBody, liar: LiarSelf) => Partial<StopDataBody>,
): Lie {
  return {
    about,
    needs: "lead",
    make: (liar) => (message) => {
      const { membership, self, signer } = liar;
      if (
        message.type === "heartbeat" &&
        message.decided > 0 &&
        membership.leaderOf(message.regency) === self
      )
        return [message, stopAfter(liar, message)];
      if (message.type !== "stopData") return undefined;
      const report = decodeStopDataBody(message.body);
      const body = encodeStopDataBody({ ...report, ...change(report, liar) });
      return [{ ...message, body, signature: signer.sign(stopDataStatement(membership.digest, body)) }];
    },
  };
}

export const falseReport: Lie = reporting(
  "hands over when it leads, and reports to the next leader a decision that nobody made",
  ({ regency, decided }, { membership }) => ({
    decided: {
      cid: (decided?.cid ?? 0) + 1_000,
      regency: regency - 1,
      digest: membership.digest,
      accepts: [],
    },
    claims: [],
    logged: [],
  }),
);

export const hiddenVote: Lie = reporting(
  "hands over when it leads, and reports to the next leader that it never voted",
  () => ({ decided: undefined, claims: [], logged: [] }),
);

export const falseOrder: Lie = {
  ...proposing("proposes what follows nothing when it leads", ({ previousDigest }) => ({
    previousDigest: spoilt(previousDigest),
  })),
  needs: "lead",
};

export const twoBeginnings: Lie = {
  about: "begins its lead in two ways when it takes over, each of them sound; it signs both",
  needs: "newLead",
  make: (liar) => (message, to) => {
    if (message.type !== "sync" || !isMisled(liar, to, liar.self)) return undefined;
    const { authority, collects } = message.sync;
    // It may be passing on that of another leader.
    if (liar.membership.leaderOf(authority.regency) !== liar.self) return undefined;
    const other = { authority, collects: collects.toReversed() };
    return [{ ...message, sync: { ...other, signature: liar.signer.sign(syncStatementOf(liar, other)) } }];
  },
};

export const falseProposal: Lie = {
  about: "proposes for one position what is meant for another when it leads",
  needs: "lead",
  make: (liar) => (message) => {
    if (message.type === "propose") return [otherProposal(liar, message, ({ cid }) => ({ cid: cid + 1 }))];
    // Its replica votes for the right value: it would be caught for two votes instead.
    const isOwn = message.type === "write" && liar.membership.leaderOf(message.regency) === liar.self;
    return isOwn ? [] : undefined;
  },
};
