/** What members do that no correct one does, as it is told where it is noticed. */
import { toHex } from "../base/bytes.ts";
import type { Context } from "./unfit-values.ts";

/** A statement as it was signed (statements.ts), with its signer: anybody who has the genesis can check it. */
export interface SignedStatement {
  readonly member: number;
  readonly statement: Uint8Array;
  readonly signature: Uint8Array;
}

/** Bytes of a statement that are in a log; only reports for leader changes are longer, and `kmmr evidence` has them whole. */
const SHOWN_SIZE_BYTES = 512;

/** For logs. */
export function exhibitInHex(bytes: Uint8Array): string {
  return `${toHex(bytes.subarray(0, SHOWN_SIZE_BYTES))}${bytes.length > SHOWN_SIZE_BYTES ? "..." : ""}`;
}

/** For logs: it is what convicts its signer. */
export function proofInHex({ statement, signature }: SignedStatement): string {
  return `${exhibitInHex(statement)} signed ${toHex(signature)}`;
}

export const FAULT_KINDS = [
  // Bytes that are no message, or none of the kind that they say.
  "malformed",
  "falseSignature",
  // Two signed statements that contradict each other; both are in the proof.
  "contradiction",
  // Signed, and nothing that a correct member signs, or that one in its place does.
  "unsound",
  // Untrue, and not signed.
  "untrue",
  // More work than a member may cause.
  "overspent",
] as const;
export type FaultKind = (typeof FAULT_KINDS)[number];

/** What a member may fail in without a lie: it is dead, slow or cut off, or whoever complains is. */
export const DUTIES = ["leading", "voting", "sending"] as const;
export type Duty = (typeof DUTIES)[number];

export interface Fault {
  readonly fault: FaultKind;
  readonly member: number;
  /** For people. */
  readonly what: string;
  /** What shows it to others; empty where only this member can know. */
  readonly proof: readonly SignedStatement[];
  /** Where a statement has only the hash of what is wrong: that value, or the content of that SYNC. */
  readonly exhibit?: Uint8Array;
  /** Where its one statement is wrong in itself, and so convicts (flaws.ts). */
  readonly isFlaw?: true;
  /** Where it convicts beside its context (unfit-values.ts). */
  readonly misfit?: Context["misfit"];
}
