/** Clusters with few keys, and ever more watchers or members. */
import { etcdMembersBeside } from "./cases.ts";
import { growthOf, WATCHED_PUTS_PER_SECOND } from "./growth.ts";
import type { Measurement } from "./measurement.ts";
import { FEW_KEYS, type Pair, type Run, withPair } from "./pair.ts";
import type { Both } from "./verdict.ts";
import { parseWorkload } from "./workload.ts";

/** They can be shared out among three members as among four. */
const WATCHERS = [0, 120, 240];
const MASTERS = [4, 7, 10];

/** If it is asked for. */
export async function measureByWatchers(run: Run): Promise<void> {
  if (!run.options.cases.has("by-watchers")) return;
  await withPair(run, async (pair) => {
    await pair.load(FEW_KEYS);
    await pair.warm(parseWorkload("watch-4"));
    const workload = parseWorkload(`watch@${WATCHED_PUTS_PER_SECOND}`);
    const points = new Map<string, Both<Measurement>>();
    for (const watchers of WATCHERS) {
      const name = `${workload.name}, ${watchers} watchers`;
      points.set(String(watchers), await pair.round({ ...workload, name }, 2, watchers));
    }
    run.growths.push(growthOf("by-watchers", points));
  });
}

/** If it is asked for. */
export async function measureByMembers(run: Run): Promise<void> {
  const { options } = run;
  if (!options.cases.has("by-members")) return;
  const points = new Map<string, Both<Measurement>>();
  for (const kmmr of MASTERS) {
    const etcd = options.etcdMembers === options.members ? kmmr : etcdMembersBeside(kmmr);
    const workload = { ...parseWorkload("put-64"), name: `put-64, ${kmmr}/${etcd} members` };
    const work = async (pair: Pair) => {
      await pair.load(FEW_KEYS);
      await pair.warm(workload);
      points.set(`${kmmr}/${etcd}`, await pair.round(workload, 1));
    };
    await withPair(run, work, { kmmr: { members: kmmr }, etcd: { members: etcd } });
  }
  run.growths.push(growthOf("by-members", points));
}
