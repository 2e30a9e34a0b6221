/** For how long a change of members or operators can be done: whoever has the signatures could else keep it until it does harm. */
import { Option } from "commander";
import { kmmrRpcs } from "../gateway/messages/kmmr-api.ts";
import type { Genesis } from "../node/genesis.ts";
import { viewChangeIn } from "../node/view-chain.ts";
import { EXPIRY_RULES } from "../replica/view-rules.ts";
import { askEach } from "./call-any.ts";
import { CommandError } from "./exit-code.ts";
import { integerOption } from "./output-option.ts";
import type { TargetOptions } from "./target.ts";

const DAY_MS = 86_400_000;
/** Time for a file to go round among operators whose keys lie in safes. */
const VALID_DAYS = 14;
/** The last one that a Date has; a hostile file may name any. */
const TIME_MAX_MS = 8.64e15;

export interface ExpiryOptions extends TargetOptions {
  readonly validDays: number;
}

/** For each command that makes such a change. */
export function validDaysOption(): Option {
  return new Option("--valid-days <days>", "for so long the change can be signed and done")
    .argParser(integerOption(1, 3650))
    .default(VALID_DAYS);
}

/** When a change that is made now expires; undefined, with a warning, where the masters know no such change. Throws CommandError. */
export async function expiryOf(options: ExpiryOptions, genesis: Genesis): Promise<number | undefined> {
  // At midnight, so that the same command makes the same change all day.
  if ((genesis.rules ?? 1) >= EXPIRY_RULES || (await knowExpiry(options)))
    return (Math.ceil(Date.now() / DAY_MS) + options.validDays) * DAY_MS;
  console.error(`WARNING: this change will not expire: that takes rules ${EXPIRY_RULES} (kmmr settings)`);
  return undefined;
}

/** By the word of all that answer: a liar would like to get a change that it can keep, or one that is refused. */
async function knowExpiry(options: TargetOptions): Promise<boolean> {
  const { answers, problems } = await askEach(options, async (client) => {
    // The settings are only for who has a login, and a change of members takes none.
    const { rules = 1 } = await client.call(kmmrRpcs.views, { behind: Number.MAX_SAFE_INTEGER });
    return rules >= EXPIRY_RULES;
  });
  if (answers.size === 0) throw new CommandError(["no endpoint did it:", ...problems].join("\n"));
  const deniers = [...answers.keys()].filter((endpoint) => !answers.get(endpoint));
  if (deniers.length === 0 || deniers.length === answers.size) return deniers.length === 0;
  const others = [...answers.keys()].filter((endpoint) => answers.get(endpoint));
  throw new CommandError(
    `nothing is signed: rules ${EXPIRY_RULES} are said to be in force at ${others.join(", ")}, but not at ${deniers.join(", ")}. Try again. If it stays so somebody lies: leave out the fewer of these endpoints`,
  );
}

/** As 2027-01-19T00:00:00.000Z. */
export function formatExpiry(expiresAtMs: number): string {
  return new Date(Math.min(expiresAtMs, TIME_MAX_MS)).toISOString();
}

/** Throws CommandError for a change that has expired by the clock of this machine. */
export function checkNotExpired(change: Uint8Array): void {
  const expiresAtMs = viewChangeIn(change)?.expiresAtMs;
  if (expiresAtMs === undefined || Date.now() < expiresAtMs) return;
  throw new CommandError(
    `nothing is signed: by this machine's clock the change has expired, at ${formatExpiry(expiresAtMs)}. Have it made anew, with more --valid-days if need be`,
  );
}
