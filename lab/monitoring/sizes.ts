/** Tests for promtool of the alerts and panels that count masters, at n = 4, 7 and 10, with what each master says of each other. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { stringify } from "yaml";
import { faultsTolerated } from "../../src/consensus/membership.ts";
import { ownDefinitions, ownFolder, ownPanel } from "./definitions.ts";
import { JOB } from "./prometheus.ts";

const SIZES = [4, 7, 10];
/** Longer than the `for` of these alerts. */
const MINUTES = 6;

/**
 * `cut` reaches nobody and is scraped; `slanders` says in its metrics that the last master is caught, on record and away. `forges` says
 * that it has a leader, has each series twice, tolerates infinitely many, and slanders a name that looks like another master's. The disk of one that `hangs` does so.
 */
type State = "well" | "dead" | "cut" | "caught" | "slanders" | "forges" | "hangs";

interface Case {
  /** Of the first masters; the others are well. */
  readonly states: readonly State[];
  /** How many more may fail; below 0 there is no quorum. */
  readonly spare: number;
}

const times = (count: number, state: State): State[] => Array.from({ length: count }, () => state);
const isLinked = (state: State): boolean => ["well", "slanders", "forges", "hangs"].includes(state);

function casesOf(f: number): Case[] {
  const losses = (["dead", "cut", "caught"] as const).flatMap((state) =>
    Array.from({ length: f }, (_, index) => ({ states: times(index + 1, state), spare: f - index - 1 })),
  );
  return [
    { states: [], spare: f },
    ...losses,
    // At 7 and 10 a majority is still up, and etcd's alert is silent.
    { states: times(f + 1, "dead"), spare: -1 },
    { states: ["caught", ...times(f - 1, "dead")], spare: 0 },
    { states: ["caught", ...times(f, "dead")], spare: -1 },
    // Their links are up, so that nobody counts them as away.
    { states: ["hangs"], spare: f - 1 },
    { states: times(f + 1, "hangs"), spare: -1 },
    { states: ["hangs", ...times(f - 1, "cut")], spare: 0 },
    { states: ["dead", ...times(f, "hangs")], spare: -1 },
    { states: times(f, "slanders"), spare: f },
    { states: times(f, "forges"), spare: f },
    { states: [...times(f, "forges"), ...times(f, "dead")], spare: 0 },
    { states: [...times(f, "forges"), ...times(f + 1, "dead")], spare: -1 },
  ];
}

function seriesOf(all: readonly State[], hasQuorum: boolean) {
  const tolerated = faultsTolerated(all.length) - all.filter((state) => state === "caught").length;
  return all.flatMap((own, self) => {
    const series = (name: string, value: number | boolean, more = "") => ({
      series: `${name}{job="${JOB}", instance="m${self + 1}"${more}}`,
      values: `${Number(value)}x${MINUTES}`,
    });
    if (own === "dead") return [series("up", 0), { ...series("kmmr_serving", 1), values: "1 stale" }];
    const ofEach = all.flatMap((other, index) => {
      const member = `, member="m${index + 1}"`;
      const isSlandered = own === "slanders" && index === all.length - 1;
      const link = series("kmmr_link_up", isLinked(own) && isLinked(other) && !isSlandered, member);
      return [
        series("kmmr_convicted", (other === "caught" && index !== self) || isSlandered, member),
        series("kmmr_dissented", isSlandered, member),
        ...(index === self ? [] : [link]),
      ];
    });
    const ofItself = (more: string) => [
      series("up", 1, more),
      series("kmmr_serving", own !== "hangs", more),
      series("etcd_server_has_leader", (hasQuorum && isLinked(own)) || own === "forges", more),
      more === "" || !hasQuorum
        ? series("kmmr_faults_tolerated", tolerated, more)
        : { ...series("kmmr_faults_tolerated", 0, more), values: "Inf ".repeat(MINUTES + 1).trim() },
    ];
    const alike = `, member="m${all.length} "`;
    const slander = [
      series("kmmr_convicted", 1, alike),
      series("kmmr_dissented", 1, alike),
      series("kmmr_link_up", 0, alike),
    ];
    // With more than f faults liars can be over a third of those that are scraped. They still must hide nothing.
    const forged = [...ofItself(', once="more"'), ...(all.includes("dead") ? [] : slander)];
    return [...ofItself(""), ...ofEach, ...(own === "forges" ? forged : [])];
  });
}

/** Writes them into the folder, and gives the file. */
export function writeSizeTests(folder: string): string {
  const { panels } = ownDefinitions();
  const gives = (expr: string, samples: readonly { labels: string; value: number }[]) => ({
    expr,
    eval_time: `${MINUTES}m`,
    exp_samples: samples,
  });
  const shows = (title: string, value: number) =>
    gives(ownPanel(panels, title).expression, [{ labels: "{}", value }]);
  const testOf = (n: number, { states, spare }: Case) => {
    const all = [...states, ...times(n - states.length, "well")];
    const hangCount = all.filter((state) => state === "hangs").length;
    const hasLeader = spare + hangCount >= 0;
    const firing = [
      ...(spare <= 0 ? ['alertname="KmmrNoFaultTolerated"'] : []),
      ...(spare < 0 ? ['alertname="KmmrNoWrites"'] : []),
      ...all.flatMap((state, index) => [
        ...(isLinked(state) ? [] : [`alertname="KmmrMasterAway", member="m${index + 1}"`]),
        ...(state === "caught" ? [`alertname="KmmrMasterCaught", member="m${index + 1}"`] : []),
      ]),
    ];
    return {
      name: `${n} masters: ${states.join(", ") || "well"}`,
      interval: "1m",
      input_series: seriesOf(all, hasLeader),
      promql_expr_test: [
        gives('count by (alertname, member) (ALERTS{alertstate="firing"})', [
          ...firing.map((labels) => ({ labels: `{${labels}}`, value: 1 })),
          ...(hangCount > 0 ? [{ labels: '{alertname="KmmrMasterNotServing"}', value: hangCount }] : []),
        ]),
        shows(
          "Masters that serve",
          all.filter((state) => (hasLeader ? isLinked(state) : state === "forges")).length - hangCount,
        ),
        shows("Further faults tolerated", Math.max(spare, 0)),
      ],
    };
  };
  const tests = SIZES.flatMap((n) => casesOf(faultsTolerated(n)).map((each) => testOf(n, each)));
  const file = join(folder, "sizes.test.yaml");
  writeFileSync(file, stringify({ rule_files: [join(ownFolder, "kmmr-alerts.yaml")], tests }));
  return file;
}
