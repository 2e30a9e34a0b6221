/** What becomes of a victim over time, as a section of the page. */
import { chart, type Line, type Panel } from "./chart.ts";
import { TWO_STEPS } from "./defences.ts";
import type { Block } from "./document.ts";
import { DATAGRAMS, FLOODS } from "./floods.ts";
import { KINDS, LINES } from "./floods-page.ts";
import { type Course, type Results, type Sample, TITLES } from "./results.ts";
import type { Cast } from "./stage.ts";

/** In the part "steps" a cluster may be without one of the short ways. */
export const nameOf = ({ system, without }: Cast) =>
  without === null
    ? TITLES[system]
    : `${TITLES[system]}, ${without === TWO_STEPS.name ? "three steps" : "all copies at once"}`;

function lineOf(course: Course, pick: (sample: Sample) => number | null): Line {
  return {
    name: nameOf(course),
    kind: course.without === null ? KINDS[course.system] : "fourth",
    values: course.samples.map((sample) => pick(sample) ?? undefined),
  };
}

/** One line for each of these courses of one flood. */
export function coursePanel(
  title: string,
  courses: readonly Course[],
  pick: (sample: Sample) => number | null,
): Panel {
  const { samples, seconds } = courses[0]!;
  return {
    title,
    labels: samples.map((_, at) => String(at + 1)),
    lines: courses.map((course) => lineOf(course, pick)),
    isLogarithmic: false,
    band: { first: seconds.before, last: seconds.before + seconds.flooded - 1, name: "flood" },
  };
}

export function timePanel(courses: readonly Course[]): Panel {
  const panel = coursePanel("Consensus time, ms", courses, ({ times }) => times.meanMs);
  const lines = panel.lines.map((line, at) => ({
    ...line,
    areOver: courses[at]!.samples.map(({ times }) => times.isAtLeast),
  }));
  const means = courses.flatMap(({ samples }) => samples.map(({ times }) => times.meanMs));
  // Times within one decade are easier to read from zero up.
  return { ...panel, lines, isLogarithmic: Math.max(...means) > 10 * Math.min(...means) };
}

function usePanels(courses: readonly Course[], first = "Processors in use"): Panel[] {
  return [
    coursePanel(first, courses, (sample) => sample.victimProcessors),
    coursePanel("Memory, MiB", courses, (sample) => sample.victimMemoryBytes / 2 ** 20),
    coursePanel("Bandwidth left, Mbit/s", courses, (sample) => sample.bandwidthLeftMbit),
  ];
}

function secondsText({ seconds: { before, flooded } }: Course): string {
  return `in seconds ${before + 1} to ${before + flooded}`;
}

export function floodText(course: Course): string {
  return `A follower gets ${course.mbit} Mbit/s of datagrams ${secondsText(course)}.`;
}

/** The victim's processor, memory and bandwidth over time, under each flood. */
export function victimSection({ parts }: Results): Block[] {
  const all = [...(parts.victim?.courses ?? []), ...(parts["bft-smart"]?.courses ?? [])];
  if (all.length === 0) return [];
  const under = (flood: string) =>
    LINES.flatMap((system) => all.filter((course) => course.system === system && course.flood === flood));
  const blocks: Block[] = [
    { heading: "The victim over time", level: 2 },
    {
      text: `Scenario 2, n = ${all[0]!.masters}, each flood once. One connection of iperf3 takes what is left of the victim's link all the time, which makes consensus slower than elsewhere on this page, and takes room from a flood over TCP. After a full link it may stay at 0 for seconds, whichever system runs there: TCP waits ever longer before it tries again. The floods follow each other on one cluster, so memory has what earlier ones left.`,
    },
  ];
  const datagrams = under(DATAGRAMS.name);
  if (datagrams.length > 0) {
    const svg = chart([...usePanels(datagrams), timePanel(datagrams)], "second");
    blocks.push(
      { text: floodText(datagrams[0]!) },
      { picture: "The victim before, in and after a flood", file: "victim.svg", svg },
    );
  }
  const others = FLOODS.filter((flood) => flood !== DATAGRAMS)
    .map(({ name }) => under(name))
    .filter((courses) => courses.length > 0);
  if (others.length === 0) return blocks;
  const panels = others.flatMap((courses) => usePanels(courses, `${courses[0]!.flood}: CPUs`));
  return [
    ...blocks,
    {
      text: `The other floods, one in each row, ${secondsText(others[0]![0]!)}; an attacker takes a moment to start. Where a master is taken over it is scenario 1, and a follower is shown that gets its messages.`,
    },
    { picture: "The victim under each flood", file: "victim-floods.svg", svg: chart(panels, "second", 3) },
  ];
}
