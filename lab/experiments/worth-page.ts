/** What parts of KmMR are worth, as sections of the page. */
import { formatMs } from "../bench/report.ts";
import { median } from "../bench/summary.ts";
import { chart } from "./chart.ts";
import { coursePanel, floodText, nameOf, timePanel } from "./course-page.ts";
import { DEFENCES } from "./defences.ts";
import type { Block } from "./document.ts";
import {
  type Calm,
  type Course,
  cellOf,
  medianOfKnown,
  pointsOf,
  type Results,
  type Sample,
} from "./results.ts";
import { NOT_MEASURED, rateText, spreadText, timesText } from "./words.ts";

/** Consensus times under each defence's flood, with it and without it. */
export function defencesSection({ parts }: Results): Block[] {
  const points = pointsOf(parts.defences);
  const rows = DEFENCES.flatMap(({ name, rule, flood, scenario }) => {
    const lacking = (without: string | null) =>
      points.filter((point) => point.without === without && point.flood === flood);
    if (lacking(name).length === 0 || lacking(null).length === 0) return [];
    const cells = [cellOf(lacking(null)), cellOf(lacking(name))] as const;
    const figures = cells.flatMap((cell) => [
      spreadText(cell),
      timesText(cell.growth),
      // A victim that was taken over is another process.
      cell.victimProcessors === 0 ? "-" : cell.victimProcessors.toFixed(2),
    ]);
    const [withMbit, withoutMbit] = cells.map((cell) => cell.attackMbit.toFixed(0));
    const where = `${flood} at ${rateText(lacking(name)[0]!.allowedMbit)} (${withMbit} Mbit/s sent with it, ${withoutMbit} without)`;
    return [
      [
        rule,
        where,
        String(scenario),
        ...figures,
        timesText(cells[1].meanMs / cells[0].meanMs),
        String(cells[1].runs),
      ],
    ];
  });
  if (rows.length === 0) return [];
  const header = ["with it, ms", "without it, ms"].flatMap((title) => [
    title,
    "of calm",
    "victim's processors",
  ]);
  return [
    { heading: "What each defence is worth", level: 2 },
    {
      text: "The leader is flooded. Two new clusters take turns, one with all defences and one with all but this one. Worth is the time without it over the time with it. Near 1x, the defence saves no time against this one attacker; it may still save the victim's processors. The bound on silent connections is there for memory and descriptors, and can cost time: the attacker opens a new one for each that is closed. Without the bound on the parts of a client's transaction, the 16,384 remain that the formats have room for; its flood stays below those.",
    },
    { table: [["defence", "flood", "scenario", ...header, "worth", "runs"], ...rows], wordColumns: 2 },
  ];
}

/** The mean of all requests, not of seconds: a second with one slow request is not to count as much as one with a hundred. */
function stretchText(samples: readonly Sample[]): string {
  const answered = samples.reduce((sum, { times }) => sum + times.answered, 0);
  const tookMs = samples.reduce((sum, { times }) => sum + times.answered * times.meanMs, 0);
  return answered === 0 ? "no answer" : formatMs(tookMs / answered);
}

function courseRow(course: Course): string[] {
  const { samples, seconds, victim } = course;
  const ends = seconds.before + seconds.flooded;
  const leaders = samples
    .flatMap(({ leader }) => leader ?? [])
    .filter((leader, at, all) => leader !== all[at - 1]);
  return [
    nameOf(course),
    leaders.map((leader) => (leader === victim ? "the victim" : leader)).join(", then "),
    ...[samples.slice(0, seconds.before), samples.slice(seconds.before, ends), samples.slice(ends)].map(
      stretchText,
    ),
    formatMs(Math.max(...samples.map(({ times }) => times.longestMs))),
  ];
}

function calmRow(calms: readonly Calm[]): string[] {
  const means = calms.map(({ meanMs }) => meanMs);
  const spread =
    calms.length > 1 ? ` (${formatMs(Math.min(...means))} to ${formatMs(Math.max(...means))})` : "";
  const known = (pick: (calm: Calm) => number | null, text: (value: number) => string, otherwise: string) => {
    const value = medianOfKnown(calms.map(pick));
    return value === undefined ? otherwise : text(value);
  };
  return [
    nameOf(calms[0]!),
    String(calms[0]!.delayMs),
    `${formatMs(median(means))}${spread}`,
    known((calm) => calm.masterMs, formatMs, NOT_MEASURED),
    known(
      (calm) => calm.fastShare,
      (share) => `${(100 * share).toFixed(0)} %`,
      "does not apply",
    ),
    known(
      (calm) => calm.instancesPerRequest,
      (count) => count.toFixed(1),
      "not counted",
    ),
    known(
      (calm) => calm.messagesPerRequest,
      (count) => count.toFixed(1),
      "not counted",
    ),
    known(
      (calm) => calm.packetsPerRequest,
      (count) => count.toFixed(1),
      NOT_MEASURED,
    ),
    String(calms.length),
  ];
}

/** Where the messages for a request to all masters come from. */
function messagesText(n: number): string {
  const [bundle, instance] = [n - 1, (n + 1) * (n - 1)];
  return `**What it costs to trust no master.** A put at one master takes ${bundle + instance} messages: ${bundle} for its bundle, and ${instance} for an instance in two steps; heartbeats come on top. Of a request to all, each master has a copy. With "all copies at once" each hands that in: up to ${n * bundle} messages, and further instances, which find the request done. So followers [hold theirs back](../protocol.md#requests-to-all-masters) for a moment, as long as the leader brings its own within three round trips, or 8 ms. On busy processors it often does not. Clients that ask one master, as Kubernetes does, never paid for copies.`;
}

/** What the two-step way is worth in calm, and how the way to a decision follows the surroundings. */
export function stepsSection({ parts, delayMeans }: Results): Block[] {
  const { calms = [], courses = [] } = parts.steps ?? {};
  if (calms.length === 0) return [];
  const groups = Map.groupBy(
    calms.toSorted((a, b) => b.delayMs - a.delayMs),
    (calm) => `${nameOf(calm)} ${calm.delayMs}`,
  );
  const delayMs = Math.max(...calms.map((calm) => calm.delayMs));
  const apart =
    delayMs === 0
      ? "This machine could not delay packets, so the shared processors count here, and not the trips."
      : `With hosts ${delayMs} ms apart (by ${delayMeans}) the trips count, and not the shared processors; two of them are the work node's own, there and back. There is only one work node here, so that no request waits for another.${delayMeans === "wirefilter" ? " wirefilter needs processors, too, and adds a few ms to each trip." : ""}`;
  const header = [
    "system",
    "ms apart",
    "calm, ms",
    "at a master",
    "in two steps",
    "instances a request",
    "messages a request",
    "packets a request",
    "runs",
  ];
  const blocks: Block[] = [
    { heading: "Two steps or three, as the surroundings are", level: 2 },
    {
      text: `In quiet times all masters take part, and KmMR decides by the votes of all in two steps. As soon as one keeps the others waiting it goes over to three steps, for which a quorum is enough, and tries the short way again from time to time. ${apart} Messages are those between masters; packets are all that masters send. Compare the systems by "calm": "at a master" is a follower's time, which in etcd has two trips more than the leader's. etcd agrees on a copy for each member here; with its own client it would agree on one, and send fewer packets.`,
    },
    { table: [header, ...[...groups.values()].map(calmRow)], wordColumns: 1 },
    { text: messagesText(calms[0]!.masters) },
  ];
  if (courses.length === 0) return blocks;
  const shares = coursePanel(
    "Instances decided in two steps, %",
    courses,
    ({ fastShare }) => fastShare && 100 * fastShare,
  );
  return [
    ...blocks,
    { text: `Then, with hosts ${delayMs} ms apart: ${floodText(courses[0]!).replace("A", "a")}` },
    {
      picture: "Consensus times, and how many instances took two steps",
      file: "surroundings.svg",
      svg: chart([timePanel(courses), shares], "second"),
    },
    {
      table: [
        ["system", "who led", "before, ms", "flooded", "afterwards", "longest request"],
        ...courses.map(courseRow),
      ],
      wordColumns: 2,
    },
  ];
}
