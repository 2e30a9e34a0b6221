/** Puts a lie between this process's replica and the world. */
import { DecodeError } from "../base/codec.ts";
import type { Membership } from "../consensus/membership.ts";
import { decodeMessage, type Message } from "../consensus/messages.ts";
import { loadConfig } from "../node/config.ts";
import { NodeHasher } from "../node/crypto.ts";
import { readMemberFiles } from "../node/member-files.ts";
import type { ReplicaOutput } from "../replica/contract.ts";
import { Proofs } from "../replica/proofs.ts";
import { Replica } from "../replica/replica.ts";
import { decodeOperation } from "../store/operation.ts";
import { replicas } from "./contradictions.ts";
import { type Bend, isSelfBetrayal, lieOf } from "./lie.ts";
import { LIES, type LieName } from "./lies.ts";

/** How often it writes something of its own. */
const WRITE_INTERVAL_MS = 1_000;
/** Ids of its own requests, which nobody waits for. */
const FIRST_ID = -(2 ** 50);

interface Liar {
  readonly bend: Bend;
  readonly onLie: () => void;
}

function bent(output: ReplicaOutput, { bend, onLie }: Liar, leader: number | undefined): ReplicaOutput[] {
  if (output.type !== "send") return [output];
  let message: Message;
  try {
    message = decodeMessage(output.bytes);
  } catch (error) {
    if (error instanceof DecodeError) return [output];
    throw error;
  }
  if (isSelfBetrayal(message)) return [];
  const told = lieOf(message, bend(message, output.to, leader));
  if (told === undefined) return [output];
  onLie();
  return told.map((bytes) => ({ ...output, bytes }));
}

/** What a lying master says to the demo that had it lie, once it did: what each of the others was told, by its name. */
export interface Confession {
  /** Empty where a lie is none that a few words could repeat. */
  readonly told: Readonly<Record<string, string>>;
}

/** Hears of each lie, with the number of those to whom something was told in words; confesses once. */
function confessor({ members, n }: Membership, onConfession: (confession: Confession) => void) {
  const told = new Map<string, string>();
  let done = false;
  const confess = () => {
    if (!done) onConfession({ told: Object.fromEntries(told) });
    done = true;
  };
  return {
    onTold(to: number, what: string): void {
      const { name } = members[to]!;
      // Some may be told nothing at all.
      if (told.has(name)) confess();
      told.set(name, what);
      if (told.size === n - 1) confess();
    },
    onLie(): void {
      if (told.size === 0) confess();
    },
  };
}

/** From now on the replica of this process lies in this way, in place of the one before. */
export function lie(name: LieName, configFile: string, onConfession: (confession: Confession) => void): void {
  const hasher = new NodeHasher();
  const { signer } = readMemberFiles(loadConfig(configFile), hasher);
  // Each view has a replica of its own, and the lie goes on in all of them.
  const liars = new WeakMap<Replica, Liar>();
  const liarOf = (replica: Replica) => {
    let liar = liars.get(replica);
    if (liar === undefined) {
      const { membership, self } = replica.seat;
      const { onTold, onLie } = confessor(membership, onConfession);
      liar = { bend: LIES[name].make({ membership, self, signer, hasher, onTold }), onLie };
      liars.set(replica, liar);
    }
    return liar;
  };
  const operation = decodeOperation(replicas("3"));
  // It does not tell on itself.
  Proofs.prototype.convict = () => {};
  // The other bundles that it has signed come back to it, and are no reason to end.
  Object.defineProperty(Replica.prototype, "outlivedBy", { get: () => undefined });
  let wroteAtMs = 0;
  let nextId = FIRST_ID;
  Replica.prototype.step = function (input, now, out) {
    const honest: ReplicaOutput[] = [];
    if (input.type === "tick" && now.monotonicMs - wroteAtMs > WRITE_INTERVAL_MS) {
      wroteAtMs = now.monotonicMs;
      step.call(this, { type: "submit", id: nextId++, operation }, now, honest);
      honest.push({ type: "moreWork", when: "later" });
    }
    step.call(this, input, now, honest);
    const liar = liarOf(this);
    for (const output of honest) for (const told of bent(output, liar, this.leader)) out.push(told);
  };
}

const { step } = Replica.prototype;
