/**
 * The consensus core of one member: Mod-SMaRt as a pure state machine. The replica feeds it messages, ticks
 * and durable acknowledgements, and carries out its effects.
 */

import { assert } from "../base/assert.ts";
import { DecodeError } from "../base/codec.ts";
import { SIGNATURE_SIZE_BYTES } from "../base/crypto.ts";
import { JUMP_MIN_MS } from "./agreed-clock.ts";
import { advance, presign } from "./agreement.ts";
import { askWhoHears } from "./alone.ts";
import { bundleDigest, encodeBundleBody, readBundle } from "./bundle.ts";
import { askForDecisions, onDecisions } from "./catch-up.ts";
import { keepCertified, onAcceptRequest, signCertifying } from "./certifying.ts";
import { Core } from "./core.ts";
import type { CoreConfig } from "./core-config.ts";
import { settleDoubts } from "./dissent.ts";
import type { EffectSink } from "./effects.ts";
import { presignLogged } from "./fast-path.ts";
import { answerWaiting, onDecisionsRequest } from "./giving-decisions.ts";
import { onBundle, onInstanceMessage, onShown } from "./incoming.ts";
import { keepBundle } from "./kept-values.ts";
import { isLargeFirst } from "./late-bodies.ts";
import {
  askAuthority,
  onAuthority,
  onAuthorityRequest,
  onStopData,
  onSync,
  resumeSync,
} from "./leader-change.ts";
import { witness } from "./leader-holds.ts";
import { withOwnValue } from "./log-gap.ts";
import { encodeBundleMessage, type Message } from "./messages.ts";
import { askForInstance, onBundleRequest, onValueRequest } from "./missing-parts.ts";
import { laneFor } from "./outbox.ts";
import { linkDown, linkUp, onHeartbeat, sayHeld, tick } from "./progress.ts";
import { accuseDoubtful } from "./proposal-check.ts";
import { proveOffChain, refuseByBodies } from "./refused-proposals.ts";
import { onReminder } from "./reminder.ts";
import { askForUnburned, onStop, settleAccusation } from "./stops.ts";
import { moveOn } from "./turns.ts";
import { proveBound } from "./vote-again.ts";

/** Messages that the core itself handles; the others are the replica's. */
export type CoreMessage = Exclude<
  Message,
  {
    type:
      | "checkpoint"
      | "checkpointCertificate"
      | "fence"
      | "fenceReply"
      | "proof"
      | "request"
      | "stateRequest"
      | "stateReply";
  }
>;

export class Consensus {
  readonly core: Core;

  constructor(config: CoreConfig) {
    this.core = new Core(config);
  }

  /** Sets the clocks for what follows and the array that takes the effects. */
  begin(now: { readonly monotonicMs: number; readonly wallMs: number }, effects: EffectSink): void {
    const steadyMs = this.core.timeMs + now.monotonicMs - this.core.monotonicMs;
    this.core.monotonicMs = now.monotonicMs;
    this.core.machineMs = now.wallMs;
    this.core.timeMs = this.core.clock.read(now);
    // Those that were ahead are so much less now: to follow them as well would count the jump twice.
    const jumpMs = Math.round(this.core.timeMs - steadyMs);
    if (jumpMs > JUMP_MIN_MS)
      for (const peer of this.core.peers) if (peer.heardAtMs > 0) peer.clockAheadMs -= jumpMs;
    this.core.effects = effects;
  }

  /** Call after one or more inputs: does what the state allows now. */
  settle(): void {
    resumeSync(this.core);
    advance(this.core);
    if (!this.core.isLearner) askForInstance(this.core);
    settleAccusation(this.core);
  }

  tick(): void {
    const { core } = this;
    tick(core);
    if (!core.isLate) {
      accuseDoubtful(core);
      askForUnburned(core);
    }
    moveOn(core);
    settleDoubts(core);
    refuseByBodies(core);
    proveOffChain(core);
    core.stranded.tick(core);
    // A learner takes whole instances alone.
    if (!core.isLearner) askForInstance(core);
    proveBound(core);
    askForDecisions(core);
    askWhoHears(core);
    core.watch.roundTrips.ask(core);
    signCertifying(core, true);
    keepCertified(core);
    answerWaiting(core);
  }

  /** What may be done while the disk and the others work. */
  workAhead(): void {
    presign(this.core);
    presignLogged(this.core);
  }

  /** What no client of this member waits for: certificates of what is decided. */
  workBehind(): void {
    signCertifying(this.core, false);
    keepCertified(this.core);
    answerWaiting(this.core);
  }

  /** Whether something waits for the next `workAhead`. */
  get hasWorkAhead(): boolean {
    const { accepted, logged } = this.core.instance;
    if (logged !== undefined && !logged.durable && logged.signed === undefined) return true;
    return accepted !== undefined && !accepted.durable && accepted.signed === undefined;
  }

  /** Whether this member takes part in the instance in progress, and the vote that decides it has not left yet. */
  get isVoteNear(): boolean {
    const { instance, regency } = this.core;
    return instance.writtenIn === regency && !instance.hasPromised;
  }

  durable(sequence: number): void {
    this.core.disk.durable(sequence);
  }

  linkUp(peer: number): void {
    linkUp(this.core, peer);
  }

  linkDown(peer: number): void {
    linkDown(this.core, peer);
  }

  /** Signs and sends the operations as the next own bundle. Returns its seq. */
  submit(operations: readonly Uint8Array[]): number {
    const { core } = this;
    const seq = core.nextSeq;
    const body = encodeBundleBody(core.self, core.incarnation, seq, operations);
    if (isLargeFirst(seq, body.length + SIGNATURE_SIZE_BYTES)) {
      this.submit([]);
      return this.submit(operations);
    }
    core.nextSeq += 1;
    const digest = bundleDigest(core.hasher, core.membership.digest, body);
    const signature = core.pen.bundle(core.incarnation, seq, digest);
    assert(signature !== undefined, "a new bundle has a number of its own");
    const { message, encoded } = encodeBundleMessage(body, signature);
    core.outbox.add(seq, digest, message, core.monotonicMs);
    core.broadcastBytes(message, laneFor(encoded), core.leader);
    const bundle = readBundle(encoded, () => digest);
    core.made.add(bundle);
    keepBundle(core, bundle);
    return seq;
  }

  /** Handles one message of a peer. Bytes that are no message are counted and dropped, never fatal. */
  message(from: number, message: CoreMessage): void {
    const { core } = this;
    try {
      this.#dispatch(from, message);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      core.report("malformed", from, `malformed ${message.type}: ${error.message}`);
    }
  }

  #dispatch(from: number, message: CoreMessage): void {
    const { core } = this;
    switch (message.type) {
      case "bundle":
        if (!onBundle(core, from, message.bundle)) break;
        witness(core, from);
        sayHeld(core, message.bundle.length);
        break;
      case "propose":
        if (from === core.leader && message.regency === core.regency) {
          core.timers.leaderHeardAtMs = core.monotonicMs;
        }
        onInstanceMessage(core, from, message);
        break;
      case "write":
      case "accept":
        onInstanceMessage(core, from, message);
        break;
      case "decided":
        onInstanceMessage(core, from, message);
        // It may be what was missing of a certificate for a learner. Its sender shall not pay for checks that a member causes.
        answerWaiting(core, core.membership.n);
        break;
      case "stop":
        onStop(core, from, message);
        break;
      case "stopData":
        onStopData(core, from, message);
        break;
      case "sync":
        onSync(core, from, message.sync);
        break;
      case "authority":
        onAuthority(core, from, message.authority);
        break;
      case "authorityRequest":
        onAuthorityRequest(core, from, message);
        break;
      case "shown":
        onShown(core, from, message);
        break;
      case "reminder":
        onReminder(core, from, message.said);
        break;
      case "heartbeat":
        onHeartbeat(core, from, message);
        if (message.regency > core.regency && !core.isLearner) askAuthority(core, from);
        break;
      case "bundleRequest":
        onBundleRequest(core, from, message);
        break;
      case "valueRequest":
        onValueRequest(core, from, message);
        break;
      case "value":
        onInstanceMessage(core, from, message);
        break;
      case "acceptRequest":
        onAcceptRequest(core, from, message.cid);
        break;
      case "decisionsRequest":
        onDecisionsRequest(core, from, message.from);
        break;
      case "decisions":
        onDecisions(core, from, withOwnValue(core, from, message));
        break;
    }
  }
}
