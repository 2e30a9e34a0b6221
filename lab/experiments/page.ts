/** The results as a page, in Markdown with its pictures and in HTML. */
import { formatSize } from "../../src/cli/table.ts";
import { victimSection } from "./course-page.ts";
import { type Block, htmlOf, markdownOf } from "./document.ts";
import { floodsSection, longSection, sweepSections } from "./floods-page.ts";
import { QUEUE_PACKETS } from "./lane.ts";
import { HOLDS, STANDSTILL } from "./limits.ts";
import { CALM_MS } from "./measure.ts";
import { comparedWithPaper } from "./paper.ts";
import { type Results, rowsOf } from "./results.ts";
import { changesSection, runsBlocks } from "./runs-page.ts";
import { verdictOf } from "./verdict.ts";
import { listed } from "./words.ts";
import { defencesSection, stepsSection } from "./worth-page.ts";

/** How busy each processor was before the run: above it others were at work. */
const BUSY_LOAD = 0.3;

export interface PageFile {
  readonly name: string;
  readonly text: string;
}

/** README.md, index.html, and the pictures that the first one shows. */
export function pageOf(results: Results): PageFile[] {
  const sections = [
    introduction,
    verdictSection,
    comparedWithPaper,
    method,
    sweepSections,
    floodsSection,
    longSection,
    changesSection,
    victimSection,
    defencesSection,
    stepsSection,
    ending,
  ];
  const blocks = sections.flatMap((section) => section(results));
  return [
    { name: "README.md", text: markdownOf(blocks) },
    { name: "index.html", text: htmlOf(blocks) },
    ...blocks.flatMap((block) => ("picture" in block ? { name: block.file, text: block.svg } : [])),
  ];
}

function introduction({ systems, loadBefore, machine }: Results): Block[] {
  const text = `Section 6 of the [paper](../../README.md#origin) floods one master of a control plane and measures how long the masters take to agree. \`npm run experiments\` does that again, with ${listed(systems.toSorted())} in turn, and writes this page, also as [one file of HTML](index.html). The paper's Table 2 is scenario 1 with n = 5 and 7 below, its figures 7 and 8 are scenario 2 with those, and its figures 9 to 11 the victim with n = 7.`;
  const warning = `The machine had other work just before this run (load ${loadBefore.toFixed(1)} on ${machine.processors} processors). Where that went on, times are longer than on a quiet machine: look at the ratios.`;
  const isBusy = loadBefore > BUSY_LOAD * machine.processors;
  return [
    { heading: "The paper's experiments, made again", level: 1 },
    {
      text: "The masters of a cluster, n of them, keep the same data and agree on every write; one of them leads. etcd, the store of Kubernetes, agrees by Raft and stands masters that crash. KmMR stands f of 3f+1 that lie, too; it agrees by Mod-SMaRt, as does the Java library BFT-SMaRt, which the paper used. Work nodes are the clients. The paper's floods had up to 6 Gbit/s; links are far slower here, so that one machine can fill them.",
    },
    { text },
    ...(isBusy ? [{ text: warning }] : []),
  ];
}

function verdictSection(results: Results): Block[] {
  const cells = rowsOf(results, "sweep", "sizes", "floods").flatMap((row) => row.cells.kmmr ?? []);
  const once = cells.filter(({ runs }) => runs === 1).length;
  return [
    { heading: "Verdict", level: 2 },
    {
      text: `Computed from the tables below. In scenario 1 nobody else is down, so the others can do without the victim; in scenario 2 as many are down as may be, so nothing goes without it. Calm is the time without a flood; a standstill is ${STANDSTILL}x that, or half the time of the flood. A cell is one flood at one rate on one cluster; ${once === 0 ? "" : `${once} of KmMR's ${cells.length} were measured only once, and `}one near ${HOLDS}x may fall on the other side in another run. "Lost" is the share of all packets for the victim that its link dropped, by the kernel's count. A lane is a part of the victim's link that is kept for the other masters. †: another master led afterwards.`,
    },
    ...verdictOf(results).flatMap(({ goal, outcome, findings }): Block[] => [
      { text: `${goal}: **${outcome}**.` },
      ...(findings.length === 0 ? [] : [{ list: findings }]),
    ]),
  ];
}

function method(results: Results): Block[] {
  const { linkMbit, delayMs, delayMeans, hasShares, systems } = results;
  const windows = rowsOf(results, "sweep", "sizes", "floods", "bft-smart").map((row) => row.windowMs / 1_000);
  const [shortest, longest] = [Math.min(...windows), Math.max(...windows)];
  const shorter = ` (${shortest} s without a flood, and for datagrams well below the link's rate or at a follower in scenario 1)`;
  const window = windows.length === 0 ? "a window" : `${longest} s${shortest < longest ? shorter : ""}`;
  const list = [
    `**Hosts** are network namespaces of one machine, one for each master, work node and attacker, on one switch. The link of each carries ${linkMbit} Mbit/s each way and holds ${QUEUE_PACKETS} packets; what is beyond is lost, whatever it is. The attacker's carries what it is to send.${delayMs > 0 ? ` Hosts are ${delayMs} ms apart (by ${delayMeans}).` : ""}`,
    hasShares
      ? "**Processors** are shared equally between the hosts that want them: each has a control group of the same weight."
      : "**Processors** go to whichever thread wants them, to the attacker's last: this machine has no control groups to share them by.",
    `**Two work nodes** send an empty request to all masters and go on when they have its empty reply: from one of etcd's, from f+1 alike of the others'. etcd knows no names of requests: it agrees on each copy. That favours KmMR, which in calm agrees on one copy. A wholly empty request etcd would answer without agreeing on anything, so its request has a put in a branch that is never taken. Each cluster must show a decision for every round of requests before it is measured. **Consensus time** is how long that takes, the mean over ${window} from just after the start of a flood. Tables have the median of the runs, with the least and the greatest; "over" says that somebody still waited at the end.`,
    `**Of calm** compares with the median of all quiet stretches of the same cluster in the same scenario, one of at least ${CALM_MS} ms before every flood. Each cluster is warmed up first, until its times have stopped falling or the time for that is over. A master that was taken over and started anew is cold: \`--thorough\` warms it up, too. Else the stretches after that do not count; the floods do. The speed of a machine drifts, which the rows without an attack show.`,
    '**At a master** is the mean in ms by the clock of a master that is not the victim, from the arrival of a call until its end, out of its `/metrics`; "none" where none ended. Calls that were given up count too, and those that still wait do not, so it is left out beside "over". That master is a follower wherever there is one beside the victim. In etcd a follower hands the request to the leader and hears of the decision last, while the work node takes the first answer: so this figure can be above the consensus time, and does not compare the systems.',
    "**The victim** is a follower or the leader at that moment. Floods come in an order of chance. The next begins when all masters answer again, name the same leader and have caught up, and a new leader of KmMR has led for a while. That is KmMR's best case: it is more patient with a leader that is new, and an attacker who follows the leader is not measured.",
  ];
  if (systems.includes("BFT-SMaRt")) {
    list.push(
      "**BFT-SMaRt** runs with its own settings under its own 0/0 benchmark (empty requests, empty replies): `ThroughputLatencyServer`, and the client of `ThroughputLatencyClient`. Two small programs in `lab/experiments/bft-smart` start them and pass their times on. It keeps its log in memory, while KmMR and etcd wait for their disks. Its time at a master is that benchmark's consensus latency, from the proposal to the decision, without the wait before. Of the other floods only its leader gets any.",
    );
  }
  return [{ heading: "How it is measured", level: 2 }, { list }, ...runsBlocks(results)];
}

function ending({ machine, parts }: Results): Block[] {
  const named = Object.entries(parts);
  const rows = named.map(([name, { startedAt, command, commit, seed, durationS }]) => [
    name,
    startedAt.slice(0, 10),
    `\`${command}\``,
    commit ?? "unknown",
    String(seed),
    (durationS / 60).toFixed(1),
  ]);
  const problems = named.flatMap(([name, part]) => part.problems.map((problem) => `${name}, ${problem}.`));
  return [
    { heading: "Where the figures are from", level: 2 },
    {
      text: `${machine.processors} processors (${machine.processorModel}) and ${formatSize(machine.memoryBytes)} of memory, Linux ${machine.kernel}, Node ${machine.node}, which all hosts shared, the attacker's too. [results.json](results.json) has every point. \`--thorough\` gives each short flood five runs.`,
    },
    { table: [["part", "day", "command", "commit", "seed", "minutes"], ...rows], wordColumns: 4 },
    ...(problems.length === 0 ? [] : [{ text: "What went wrong:" }, { list: problems }]),
  ];
}
