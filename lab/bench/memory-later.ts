/** The case `memory-later`. KmMR is warmed up for longer and writes quicker, so memory is compared once both have stored as much. */
import { type Measurement, type MemberUsage, measure } from "./measurement.ts";
import { meanMib, memoryFinding, type Pair, progress } from "./pair.ts";
import { formatRate } from "./report.ts";
import { type Both, type Finding, mapBoth } from "./verdict.ts";
import { parseWorkload, type Workload } from "./workload.ts";

const FILL = parseWorkload("put-512");
/** Short, so that who catches up does not get far ahead. */
const FILL_TIMES = { warmupMs: 0, durationMs: 250 } as const;

/** Of each store, at the end of a load. */
export interface LaterMemory {
  readonly workload: string;
  readonly members: Both<readonly MemberUsage[]>;
}

/** Puts into the store with fewer revisions until it has as many, and looks at both after `durationMs` more of this load. */
export async function memoryUnder(pair: Pair, workload: Workload, durationMs: number): Promise<LaterMemory> {
  // Large values are compacted after each round.
  const isKept = workload.largeValueBytes === undefined;
  const revision = isKept
    ? Math.max(...Object.values(await pair.each(({ session }) => session.revision())))
    : 0;
  const rounds: Both<Measurement> = await pair.each(async ({ session, cluster }) => {
    while ((await session.revision()) < revision) await measure(session, FILL, 0, FILL_TIMES);
    progress(`${workload.name}, memory, ${cluster.name}: ${formatRate(await session.revision())} revisions`);
    return measure(session, workload, 0, { warmupMs: 0, durationMs });
  });
  return { workload: workload.name, members: mapBoth(rounds, ({ members }) => members) };
}

/** The load after which KmMR had most, beside etcd. */
export function worstMemory(all: readonly LaterMemory[], size: Pick<Finding, "note" | "doubt">): Finding {
  const ratios = all
    .map(({ members }) => mapBoth(members, meanMib))
    .map(({ kmmr = 0, etcd }) => kmmr / (etcd || 1));
  const { workload, members } = all[ratios.indexOf(Math.max(...ratios))]!;
  return memoryFinding("memory-later", members, { ...size, note: `after ${workload}, ${size.note}` });
}
