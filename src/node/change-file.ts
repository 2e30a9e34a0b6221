/**
 * Changes that operators have signed, as files: on their way from one operator to the next, and to a new master, which trusts
 * the members in its file as the first masters trust the genesis. Each has the views before it, so that whoever has the genesis can
 * tell whose signatures it takes.
 */
import { z } from "zod";
import { fromHex, toHex } from "../base/bytes.ts";
import { readIf } from "../base/codec.ts";
import { decodeExecutionChoice } from "../replica/execution-choice.ts";
import { decodeSettingsChange } from "../replica/settings.ts";
import { isApproved, isPartlyApproved, orShortened, type SignedChange } from "../replica/signed-change.ts";
import { decodeViewChange, type ViewChange } from "../replica/view-change.ts";
import { NodeHasher, NodeVerifier } from "./crypto.ts";
import { documentIn, type Genesis, GenesisError } from "./genesis.ts";
import { checkLateOnesCome, checkNextMembers } from "./next-members.ts";
import { decodeRecovery } from "./recovery-order.ts";
import {
  firstMembers,
  followViews,
  type KnownView,
  nextView,
  signatoriesFor,
  viewChangeIn,
} from "./view-chain.ts";

const FORMAT = "kmmr-change/1";

const bytes = z
  .string()
  .transform((text) => fromHex(text))
  .refine((value) => value !== undefined, "must be hexadecimal digits");

const signedSchema = z.object({ change: bytes, signature: bytes });
const schema = signedSchema.extend({
  format: z.literal(FORMAT, { error: `must be "${FORMAT}"; this program reads no other` }),
  views: z.array(signedSchema),
});

/** A change, with the view that is to make it. */
export interface FiledChange {
  readonly signed: SignedChange;
  readonly current: KnownView;
}

export interface NewView extends ViewChange {
  readonly signed: SignedChange;
}

function hexOf({ change, signature }: SignedChange) {
  return { change: toHex(change), signature: toHex(signature) };
}

/**
 * @param says for people: what counts is what is signed
 * @param views those that lead from the genesis to the one that makes the change
 */
export function formatChange(signed: SignedChange, says: string, views: readonly SignedChange[]): string {
  const document = { format: FORMAT, says, ...hexOf(signed), views: views.map(hexOf) };
  return `${JSON.stringify(document, undefined, 2)}\n`;
}

/**
 * Throws GenesisError where the operators of this cluster have not signed it.
 * @param isPartly whether some of those that it takes are enough
 */
export function parseChange(text: string, genesis: Genesis, isPartly = false): FiledChange {
  const document = documentIn(text, "this is no change that operators sign");
  const result = schema.safeParse(document);
  if (!result.success) {
    throw new GenesisError(result.error.issues.map(({ path, message }) => `${path.join(".")}: ${message}`));
  }
  const { views, ...signed } = result.data;
  const current = followViews(genesis, views.map(toSigned));
  const filed = { signed: toSigned(signed), current };
  // Who signs is shown what differs from the last of these views: with others than its own a change could hide what it does.
  if (viewChangeIn(filed.signed.change) !== undefined) {
    const next = nextView(current, filed.signed);
    checkNextMembers(firstMembers(genesis), current, next.members);
    // A new master begins with one that is done.
    if (isPartly) checkLateOnesCome(current.membership, next.membership);
  }
  if (isPartly) checkCluster(filed.signed.change, genesis);
  const signatories = signatoriesFor(current, filed.signed.change);
  const verifier = orShortened(new NodeVerifier(), new NodeHasher());
  if ((isPartly ? isPartlyApproved : isApproved)(signatories, filed.signed, verifier)) return filed;
  throw new GenesisError(["the operators of the cluster have not signed this, or too few of them"]);
}

/** The same operators may have another cluster, for which somebody would keep their signatures. */
function checkCluster(change: Uint8Array, { clusterId }: Genesis): void {
  for (const decode of [decodeSettingsChange, decodeExecutionChoice, decodeRecovery]) {
    const read = readIf<{ readonly clusterId: bigint }>(decode, change);
    if (read !== undefined && read.clusterId !== clusterId)
      throw new GenesisError(["it is for another cluster"]);
  }
}

function toSigned({ change, signature }: z.output<typeof signedSchema>): SignedChange {
  return { change: change!, signature: signature! };
}

/** Throws GenesisError where it is no next view that the operators of this cluster have signed. */
export function parseView(text: string, genesis: Genesis): NewView {
  const { signed, current } = parseChange(text, genesis);
  nextView(current, signed);
  return { ...decodeViewChange(signed.change), signed };
}
