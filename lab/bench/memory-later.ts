/** The case `memory-later`. KmMR is warmed up for longer and writes quicker, so memory is compared once both have stored as much. */
import { type Measurement, measure } from "./measurement.ts";
import { meanMib, type Pair, progress } from "./pair.ts";
import { formatRate } from "./report.ts";
import { type Both, type Finding, mapBoth } from "./verdict.ts";
import { parseWorkload, type Workload } from "./workload.ts";

const FILL = parseWorkload("put-512");
/** Short, so that who catches up does not get far ahead. */
const FILL_TIMES = { warmupMs: 0, durationMs: 250 } as const;

/** Of a member of each store, in MiB, at the end of a load. */
export interface LaterMemory {
  readonly workload: string;
  readonly mib: Both<number>;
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
  return { workload: workload.name, mib: mapBoth(rounds, ({ members }) => meanMib(members)) };
}

/** The load after which KmMR had most, beside etcd. */
export function worstMemory(all: readonly LaterMemory[], size: Pick<Finding, "note" | "doubt">): Finding {
  const ratios = all.map(({ mib }) => (mib.kmmr ?? 0) / (mib.etcd || 1));
  const { workload, mib } = all[ratios.indexOf(Math.max(...ratios))]!;
  return { name: "memory-later", rounds: [mib], ...size, note: `after ${workload}, ${size.note}` };
}
