/** `kmmr member list`. */
import { faultsTolerated } from "../consensus/membership.ts";
import { callAny } from "./call-any.ts";
import type { OutputFormat } from "./output-option.ts";
import { formatTable } from "./table.ts";
import type { TargetOptions } from "./target.ts";

export interface ListOptions extends TargetOptions {
  readonly output: OutputFormat;
}

/** Prints the members as the first master that answers has them. */
export async function listMembers(options: ListOptions): Promise<void> {
  const members = await callAny(options, "read", (client) => client.members());
  if (options.output === "json") {
    const shown = members.map(({ id, ...member }) => ({ ...member, id: id.toString(16) }));
    console.log(JSON.stringify({ members: shown }));
    return;
  }
  const rows = members.map(({ id, name, clientUrls, isLearner }) => [
    name,
    id.toString(16),
    isLearner ? "none: learner" : "yes",
    clientUrls.join(","),
  ]);
  process.stdout.write(formatTable(["NAME", "ID", "VOTE", "CLIENTS"], rows));
  const n = members.filter(({ isLearner }) => !isLearner).length;
  console.log(`${n} masters go on while ${faultsTolerated(n)} of them fail or lie`);
}
