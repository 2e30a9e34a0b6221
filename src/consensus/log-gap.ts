/**
 * A crash may leave a member a state with instances that its log lacks. It has not voted in the last of them, so a quorum of others has,
 * and these hold its value. They may lack the word that it was decided: the next value names it. After a change of members nobody else
 * may be left to say so.
 */
import { toByteString } from "../base/bytes.ts";
import { DecodeError } from "../base/codec.ts";
import { MAX_BODIES_SIZE_BYTES } from "../base/limits.ts";
import type { Core } from "./core.ts";
import { completeValue } from "./decision.ts";
import type { Message } from "./messages.ts";
import { decodeValue } from "./value.ts";

type Run = Extract<Message, { type: "decisions" }>;

/** To look for all bodies of the longest value takes about as long as so many signature checks, also where nothing comes of it. */
const OWN_VALUE_UNITS = 2;

/** Whether this member has the decisions behind that instance, and neither the instance itself nor a checkpoint that covers it. */
export function endsGap({ history, viewStart, offered, lastDecided }: Core, cid: number): boolean {
  const isCovered = cid <= Math.max(viewStart, offered?.certificate.cid ?? 0);
  return cid === history.first - 1 && cid < lastDecided && !isCovered;
}

/** A run that begins behind the instance in progress, with that in front where the value that it names is here. Nothing is checked. */
export function withOwnValue(core: Core, from: number, run: Run): Run {
  const next = run.instances[0];
  if (run.first !== core.instance.cid + 1 || next === undefined) return run;
  core.budget.charge(from, OWN_VALUE_UNITS);
  try {
    const own = completeValue(core, toByteString(decodeValue(next.value).previousDigest));
    if (own === undefined) return run;
    const instance = { value: own.kept.encoded, bundles: own.bundles.map(({ encoded }) => encoded) };
    // All of it is hashed next, and a liar's value may name one large bundle hundreds of times.
    if (instance.bundles.reduce((sum, { length }) => sum + length, 0) > MAX_BODIES_SIZE_BYTES) return run;
    return { ...run, first: run.first - 1, instances: [instance, ...run.instances] };
  } catch (error) {
    if (error instanceof DecodeError) return run;
    throw error;
  }
}
