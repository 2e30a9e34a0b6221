/** How the cost of a put grows with something, and the picture of that. */
import { chart } from "../experiments/chart.ts";
import type { GrowthName } from "./cases.ts";
import type { Measurement } from "./measurement.ts";
import { type Figures, summarize } from "./summary.ts";
import { type Both, mapBoth } from "./verdict.ts";

/** Points at equal steps, so that the axis is linear. */
export interface Growth {
  readonly name: GrowthName;
  readonly points: readonly (Both<Figures> & { readonly label: string })[];
}

/** The load under which watchers are counted. */
export const WATCHED_PUTS_PER_SECOND = 100;

/** What a picture is called, and what stands below its axes. */
export const GROWTH_TEXTS: Readonly<Record<GrowthName, { title: string; below: string }>> = {
  "by-keys": { title: "More keys, 64 puts in flight", below: "thousands of keys" },
  "by-watchers": {
    title: `More watchers, ${WATCHED_PUTS_PER_SECOND} puts a second`,
    below: "watchers of all keys",
  },
  "by-members": { title: "More masters, 64 puts in flight", below: "processes: KmMR/etcd" },
};

const PANELS: Readonly<Record<string, (figures: Figures) => number>> = {
  "a put, mean, ms": ({ latency }) => latency.meanMs,
  "a put, p99, ms": ({ latency }) => latency.p99Ms,
  "processor time of a put, all processes, µs": (figures) => figures.cpuMicrosecondsPerOperation,
  "memory of a process, MiB": (figures) => figures.rssBytesPerMember / 2 ** 20,
};

/** Of one round at each point, by the point's label. */
export function growthOf(name: GrowthName, rounds: ReadonlyMap<string, Both<Measurement>>): Growth {
  const figuresOf = (one: Measurement) => summarize([one])[0]![one.target]!;
  return { name, points: [...rounds].map(([label, round]) => ({ label, ...mapBoth(round, figuresOf) })) };
}

/** As SVG. A round in which nothing was answered has no point. */
export function drawGrowth({ name, points }: Growth): string {
  const panels = Object.entries(PANELS).map(([title, figure]) => {
    const valuesOf = (cluster: "kmmr" | "etcd") =>
      points.map(({ [cluster]: one }) => (one?.operationsPerSecond ? figure(one) : undefined));
    const lines = [
      { name: "KmMR", values: valuesOf("kmmr") },
      { name: "etcd", values: valuesOf("etcd") },
    ];
    return { title, labels: points.map(({ label }) => label), lines, isLogarithmic: false };
  });
  return chart(panels, GROWTH_TEXTS[name].below);
}
