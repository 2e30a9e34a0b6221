/** What the instance in progress lacks, values and bodies, and how members help each other out with them. */

import { toByteString } from "../base/bytes.ts";
import { SIGNATURE_SIZE_BYTES } from "../base/crypto.ts";
import { MAX_BODIES_SIZE_BYTES, VOTE_LANE_SIZE_BYTES } from "../base/limits.ts";
import { wantedValues } from "./awaited.ts";
import { hasVoteFor } from "./bindings.ts";
import type { Bundle } from "./bundle.ts";
import type { Core } from "./core.ts";
import { DEAR_BYTES_PER_UNIT } from "./costs.ts";
import { onUnsigned } from "./incoming.ts";
import type { KeptValue } from "./instance.ts";
import { helpersOf, noteLeftOut } from "./left-out.ts";
import { showProposal } from "./lone-voters.ts";
import type { Message } from "./messages.ts";
import { lateMs } from "./outbox.ts";
import { askForParts } from "./part-requests.ts";

/** Asks for what the instance in progress lacks, once that is late. */
export function askForInstance(core: Core): void {
  const { instance, monotonicMs: now, options } = core;
  askHolders(core);
  askClaimants(core);
  if (instance.missingSinceMs === 0) return;
  const isKnownLate = lacksBodyOf(core, (origin) => core.lateBodies.patience.isUsedUp(origin));
  // What comes in another order than usual is here in a moment: this is looked at with each message.
  if (!isKnownLate && now - instance.missingSinceMs < options.fetchDelayMs) return;
  if (isKnownLate) askVoters(core);
  // Bodies may be on their way, and each that is asked for too early crosses the links twice.
  const waitMs = options.fetchDelayMs + lateMs(missingSizeBytes(core));
  const isLate = now - instance.missingSinceMs >= waitMs || (instance.fetchTurn === 0 && isKnownLate);
  if (!isLate || now - instance.fetchedAtMs < 2 * waitMs) return;
  instance.fetchedAtMs = now;
  const turn = instance.fetchTurn++;
  // The leader first, then everyone in turn: up to f of them may not answer.
  const target = memberInTurn(core, core.leader + turn);
  for (const digestKey of wantedValues(core)) askForParts(core, target, digestKey);
  // A leader could else have all go round in vain, and that time would count as what agreement takes.
  if (turn > 0 || lacksBodyOf(core, (origin) => origin === core.leader)) askVoters(core, target);
}

/**
 * Nothing of a bound value is on its way: those that have it are asked at once. Asking all in turn, with the waits for a large one,
 * would take longer than the new leader has.
 */
function askHolders(core: Core): void {
  const { sync } = core.installed;
  const { instance } = core;
  const bound = sync?.bindings.get(instance.cid);
  if (sync === undefined || bound === undefined) return;
  const ballot = instance.ballot(core.regency);
  const part = instance.values.has(bound.digestKey) ? "bodies" : "value";
  if (ballot.askedOfHolders === part) return;
  ballot.askedOfHolders = part;
  for (const member of sync.holders.get(instance.cid)!) {
    if (member !== core.self) askForParts(core, member, bound.digestKey);
  }
}

/** The same for a value that the leader needs for its SYNC. No more than f claim it, or it would be bound. */
function askClaimants(core: Core): void {
  const { change, instance } = core;
  for (const { cid, digestKey } of change.sought) {
    if (cid !== instance.cid) continue;
    const part = instance.values.has(digestKey) ? "bodies" : "value";
    for (const [member, { report }] of change.collects) {
      const question = `${member}:${part}:${digestKey}`;
      if (member === core.self || change.askedOfClaimants.has(question)) continue;
      if (!hasVoteFor(report.claims, { cid, digestKey })) continue;
      change.askedOfClaimants.add(question);
      askForParts(core, member, digestKey);
    }
  }
}

/**
 * Asks those that vote for the proposal for its bodies: they have them. The leader need not answer where it is the origin
 * that is late, or helps it.
 *
 * @param asked who has just been asked
 */
function askVoters(core: Core, asked = -1): void {
  const { instance, leader, self, membership } = core;
  const ballot = instance.find(core.regency);
  const proposed = ballot?.proposal?.digestKey;
  if (ballot === undefined || proposed === undefined || ballot.areVotersAsked) return;
  const voters = ballot.writes.for(proposed).flatMap(({ member }) => (member === leader ? [] : [member]));
  // One of so many is correct, as the leader is not where this matters; large bodies should not cross more links.
  if (voters.length < membership.f) return;
  ballot.areVotersAsked = true;
  const areHandedOn =
    lacksBodyOf(core, (origin) => origin === leader) && missingSizeBytes(core) <= VOTE_LANE_SIZE_BYTES;
  const members = new Set(areHandedOn ? helpersOf(core, self) : []);
  for (let i = 0; i < membership.f; i++) members.add(voters[(instance.cid + i) % voters.length]!);
  for (const member of members) {
    if (member !== self && member !== asked) askForParts(core, member, proposed);
  }
}

/** Whether a body is missing whose origin is such a one. */
function lacksBodyOf(core: Core, isSuch: (origin: number) => boolean): boolean {
  const { instance } = core;
  for (const { origin, digest } of instance.find(core.regency)?.proposal?.value?.bundles ?? []) {
    if (isSuch(origin) && !instance.bodies.has(toByteString(digest))) return true;
  }
  return false;
}

/** Bytes of the bodies that the instance in progress waits for, as far as its values are here. */
export function missingSizeBytes(core: Core): number {
  const { instance } = core;
  let sizeBytes = 0;
  for (const digestKey of wantedValues(core)) {
    for (const reference of instance.values.get(digestKey)?.value.bundles ?? []) {
      if (!instance.bodies.has(toByteString(reference.digest))) sizeBytes += reference.sizeBytes;
    }
  }
  return Math.min(sizeBytes, MAX_BODIES_SIZE_BYTES);
}

/** Whom to ask: the member with this index, or the first one after it that can answer. */
export function memberInTurn(core: Core, turn: number): number {
  const { n } = core.membership;
  let target = turn % n;
  while (target === core.self || core.peers[target]!.isShutOut) target = (target + 1) % n;
  return target;
}

export function onValueRequest(
  core: Core,
  from: number,
  message: Extract<Message, { type: "valueRequest" }>,
): void {
  const value =
    message.cid === core.instance.cid
      ? core.instance.values.get(toByteString(message.digest))?.encoded
      : core.history.get(message.cid)?.encodedValue;
  if (value === undefined) return;
  noteLeftOut(core, from);
  if (message.cid === core.instance.cid) showProposal(core, from);
  core.send(from, { type: "value", cid: message.cid, value });
}

export function onBundleRequest(
  core: Core,
  from: number,
  message: Extract<Message, { type: "bundleRequest" }>,
): void {
  const asked = new Set(message.digests.map((digest) => toByteString(digest)));
  const values = [...wantedValues(core)].flatMap((digestKey) => core.instance.values.get(digestKey) ?? []);
  let sizeBytes = 0;
  for (const digest of message.digests) {
    const key = toByteString(digest);
    if (!asked.delete(key)) continue;
    // Not by any value: a liar can propose one for its own next regency in each instance.
    const named = values.some((kept) => names(kept, key)) ? core.instance.bodies.get(key) : undefined;
    const bundle = named ?? unnamedFor(core, from, key) ?? core.history.recentBundle(key);
    if (bundle === undefined || isUnderWay(core, bundle, from)) continue;
    // No more than a value may name: a small request must not make this member fill its memory with answers.
    if (sizeBytes > 0 && sizeBytes + bundle.encoded.length > MAX_BODIES_SIZE_BYTES) return;
    if (!mayGive(core, from, bundle)) continue;
    sizeBytes += bundle.encoded.length;
    core.lateBodies.noteRequest(bundle.origin, from, core.monotonicMs);
    // An origin that asks for its own pays for the checks: it could have thousands of them ordered a second.
    const isValid = () => (from === bundle.origin ? core.validBundle(bundle) : core.validForLacking(bundle));
    if (core.direct.has(bundle) && !isValid()) {
      // Taken unchecked over the origin's link. Whoever asks takes it only for a value that is endorsed.
      onUnsigned(core, bundle);
    }
    core.send(from, { type: "bundle", bundle: asHandedOn(core, bundle) }, "bulk");
  }
}

/** Again only as if it were read from the log: a liar could else have a large one copied, encrypted and written all the time. */
function mayGive({ peers, logBudget, monotonicMs }: Core, to: number, bundle: Bundle): boolean {
  const { givenBundles } = peers[to]!;
  if (givenBundles.has(bundle)) {
    if (!logBudget.allows(to, monotonicMs)) return false;
    logBudget.charge(to, bundle.encoded.length / DEAR_BYTES_PER_UNIT);
  }
  givenBundles.add(bundle);
  return true;
}

function names(kept: KeptValue, bodyKey: string): boolean {
  kept.bodyKeys ??= new Set(kept.value.bundles.map(({ digest }) => toByteString(digest)));
  return kept.bodyKeys.has(bodyKey);
}

/**
 * Any other bundle, while the member may ask for such ones. Two liars could else have any number checked: one sends them, and
 * the other asks. What a correct member needs it gets from those that have the value.
 */
function unnamedFor(core: Core, member: number, digestKey: string): Bundle | undefined {
  const bundle = core.instance.bodies.get(digestKey) ?? core.pool.get(digestKey);
  if (bundle === undefined || !core.unnamedBudget.allows(member, core.monotonicMs)) return undefined;
  core.unnamedBudget.charge(member, 1);
  return bundle;
}

function isUnderWay(core: Core, { origin, incarnation, seq }: Bundle, to: number): boolean {
  if (origin !== core.self || incarnation !== core.incarnation) return false;
  return core.outbox.isUnderWay(seq, to, core.monotonicMs);
}

/**
 * The bytes of a bundle for another member. Own bundles come back from others, after a restart or in a run of decisions,
 * by a value that a quorum stands for and perhaps with a signature that is none; whoever gets one from here takes it as its origin's.
 */
function asHandedOn(core: Core, bundle: Bundle): Uint8Array {
  const { origin, encoded } = bundle;
  if (origin !== core.self || core.made.has(bundle) || core.validBundle(bundle)) return encoded;
  const signature = core.pen.earlierBundle(bundle);
  if (signature === undefined) return encoded;
  const signed = encoded.slice();
  signed.set(signature, signed.length - SIGNATURE_SIZE_BYTES);
  return signed;
}
