/** A member has refused a PROPOSE by what it knows. Here it gathers what shows the same to anybody (unfit-values.ts). */
import { equalBytes, toByteString } from "../base/bytes.ts";
import { Writer } from "../base/codec.ts";
import { CONTEXT_PARTS_MAX, CONTEXT_SIZE_MAX_BYTES } from "../base/limits.ts";
import { type Bundle, loadBytesOf } from "./bundle.ts";
import { completeCertificate } from "./certifying.ts";
import type { Core } from "./core.ts";
import { inContext } from "./evidence.ts";
import type { SignedStatement } from "./fault.ts";
import { flawOfValue } from "./flaws.ts";
import type { Proposal } from "./instance.ts";
import { writeCertificate } from "./messages.ts";
import { writeStatement } from "./statements.ts";
import { type Context, isOverloaded, isUnfit, MISFITS, misnames, outOfOrderAfter } from "./unfit-values.ts";
import { decodeValue, type Value } from "./value.ts";

/** A PROPOSE that its leader has signed. */
export interface RefusedProposal extends SignedStatement {
  readonly regency: number;
  readonly cid: number;
  readonly digest: Uint8Array;
  readonly encoded: Uint8Array;
  /** Its SYNC, where that has bound another value. */
  readonly sync: Uint8Array | undefined;
}

/** The proposal of the present ballot is invalid: asks for another leader, and convicts this one where the fault can be shown. */
export function refuse(core: Core, proposal: Proposal, fault: string): void {
  proposal.verdict = "invalid";
  core.accuse(`invalid PROPOSE: ${fault}`);
  const { encoded, value, digest, signature } = proposal;
  const { leader: member, regency } = core;
  const { cid } = core.instance;
  // One with a flaw has convicted it already.
  if (value === undefined || signature === undefined || flawOfValue(encoded, cid) !== undefined) return;
  const statement = writeStatement(core.membership.digest, regency, cid, digest).slice();
  if (!core.checker.signedBy(member, statement, signature)) {
    core.suspect(member, "bad signature on a PROPOSE");
    return;
  }
  const bound = core.installed.sync?.bindings.get(cid)?.digestKey ?? proposal.digestKey;
  const sync = bound === proposal.digestKey ? undefined : core.installed.sync!.message;
  const refused = { member, regency, cid, digest, encoded, statement, signature, sync };
  for (const [misfit, parts] of candidates(core, value)) if (convicts(core, refused, misfit, parts)) return;
  if (sync !== undefined || !equalBytes(value.previousDigest, core.lastDigest))
    core.peers[member]!.offChain ??= refused;
}

function* candidates(core: Core, value: Value): Iterable<[Context["misfit"], Uint8Array[]]> {
  const before = valuesDown(core, core.lastDecided, CONTEXT_PARTS_MAX);
  yield ["time", before.slice(0, 1)];
  yield ["order", before.slice(0, outOfOrderAfter(value, before.map(decodeValue)) + 1)];
  const body = misnamedBody(core, value);
  if (body !== undefined) yield ["body", [body.encoded]];
  yield ["bundles", []];
  yield ["operations", densest(bodiesHere(core, value))];
}

function bodiesHere({ instance }: Core, { bundles }: Value): Bundle[] {
  return bundles.flatMap(({ digest }) => instance.bodies.get(toByteString(digest)) ?? []);
}

/** The bodies with the most operations for their bytes, as many as fit a proof. */
function densest(bodies: readonly Bundle[]): Uint8Array[] {
  const density = (body: Bundle) => loadBytesOf(body) / body.encoded.length;
  const parts: Uint8Array[] = [];
  let leftBytes = CONTEXT_SIZE_MAX_BYTES;
  for (const body of bodies.toSorted((a, b) => density(b) - density(a)).slice(0, CONTEXT_PARTS_MAX)) {
    if (density(body) === 1 || body.encoded.length > leftBytes) continue;
    leftBytes -= body.encoded.length;
    parts.push(body.encoded);
  }
  return parts;
}

/** The first of the bodies that have come which the value names wrongly. A liar may see to it that another one never does. */
function misnamedBody({ instance }: Core, { bundles }: Value): Bundle | undefined {
  for (const named of bundles) {
    const body = instance.bodies.get(toByteString(named.digest));
    if (body !== undefined && misnames(named, body)) return body;
  }
  return undefined;
}

/** On ticks, for a value that still lacks bodies; complete ones are checked before the vote. */
export function refuseByBodies(core: Core): void {
  const { instance, regency } = core;
  const proposal = instance.writtenIn < regency ? instance.find(regency)?.proposal : undefined;
  if (proposal?.verdict !== "valid") return;
  const value = proposal.value!;
  if (misnamedBody(core, value) !== undefined) refuse(core, proposal, "names a bundle wrongly");
  else if (isOverloaded(value, bodiesHere(core, value)))
    refuse(core, proposal, "of more operations than a value may have");
}

/** So many decided values from this instance downwards, as far as they are here and fit a proof. */
function valuesDown({ history }: Core, newest: number, count: number): Uint8Array[] {
  const values: Uint8Array[] = [];
  let sizeBytes = 0;
  while (values.length < count) {
    const value = history.get(newest - values.length)?.encodedValue;
    if (value === undefined) break;
    sizeBytes += value.length;
    if (sizeBytes > CONTEXT_SIZE_MAX_BYTES) break;
    values.push(value);
  }
  return values;
}

/** On ticks. That a value follows no decision, or is none, takes a certificate to show, and a fast instance leaves none: it is asked for. */
export function proveOffChain(core: Core): void {
  for (const peer of core.peers) {
    const refused = peer.offChain;
    if (refused === undefined) continue;
    completeCertificate(core);
    const { cid, sync } = refused;
    const before = sync === undefined ? cid - 1 : cid;
    for (let count = 0; count < CONTEXT_PARTS_MAX - 1 && peer.offChain !== undefined; count++) {
      const certificate = core.history.certify(before + count);
      if (certificate === undefined) continue;
      peer.offChain = undefined;
      const w = new Writer();
      writeCertificate(certificate, w);
      const decision = [w.finish(), ...valuesDown(core, certificate.cid, count)];
      if (sync === undefined) convicts(core, refused, "predecessor", decision);
      else convicts(core, refused, "binding", [sync, ...decision]);
    }
    if (core.lastDecided >= before + CONTEXT_PARTS_MAX) peer.offChain = undefined;
  }
}

/** Checked as the others will: it may be this member's own state that is wrong. */
function convicts(
  core: Core,
  refused: RefusedProposal,
  misfit: Context["misfit"],
  parts: readonly Uint8Array[],
): boolean {
  if (parts.reduce((sum, part) => sum + part.length, 0) > CONTEXT_SIZE_MAX_BYTES) return false;
  const { member, statement, signature, encoded: value } = refused;
  const context = { misfit, value, parts };
  if (!isUnfit(refused, context, core)) return false;
  const signed = { member, statement, signature };
  const what = `PROPOSE of ${MISFITS[misfit]}`;
  const fault = { fault: "unsound", member, what, proof: [signed], misfit } as const;
  core.effects.push({ type: "trace", event: { kind: "misbehaviour", ...fault } });
  core.application.caught(inContext(signed, context));
  return true;
}
