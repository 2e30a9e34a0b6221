/** The command line of the experiments. */
import { parseArgs } from "node:util";
import { choice, integerOption, UsageError } from "../bench/options.ts";
import { DEFENCES, type Defence } from "./defences.ts";
import { FLOODS, type Flood } from "./floods.ts";
import {
  PART_NAMES,
  type PartName,
  type Role,
  type Scenario,
  type Stretches,
  SYSTEMS,
  UNLIMITED_MBIT,
} from "./results.ts";
import type { System } from "./subject.ts";

const namesOf = (all: readonly { readonly name: string }[]) => all.map(({ name }) => name);

/** What stands for an option that is not given. */
const USUAL = {
  masters: "4,5,7",
  floods: namesOf(FLOODS).join(","),
  defences: namesOf(DEFENCES).join(","),
  rates: "25,40,48,55,70,100,max",
  victims: "follower,leader",
  seconds: "2",
  "long-seconds": "30",
  repeat: "5",
  minutes: "60",
};
const THOROUGH: typeof USUAL = { ...USUAL, minutes: "150" };
const SHORT: typeof USUAL = {
  masters: "4,5",
  floods: "syn,taken-over-heartbeats",
  defences: "slow-leader",
  rates: "100",
  victims: "leader",
  seconds: "1",
  "long-seconds": "5",
  repeat: "1",
  minutes: "5",
};

export const HELP = `npm run experiments -- [options]

The experiments of the paper, made again: KmMR beside etcd, each master on a host of its own, one of them flooded. Hosts are
network namespaces that end with the command. Needs Linux, root and iproute2; etcd (npm run build:etcd), hping3 and iperf3
(packages of Debian) where they are to take part; for a delay the kernel's netem, or vde-switch and vde-wirefilter (Debian).
BFT-SMaRt itself takes part where BFT_SMART_HOME names the folder that its own build leaves (build/install/library).
Writes README.md, index.html, results.json and pictures, and again after every cluster.

  --short             a little of every part, in at most five minutes; writes nothing unless --out says where
  --thorough          five runs of each short flood, longer warming up, and long floods for all sizes; at most ${THOROUGH.minutes} minutes
  --parts LIST        what to measure (all; none with --from):
                        sweep      datagrams at every rate, for the first size
                        long       a long flood in each scenario; in the first where etcd keeps its leader and is slowest
                        bft-smart  datagrams at every rate and the other floods, for BFT-SMaRt
                        defences   KmMR with one defence left out, in turns with the whole
                        steps      two steps or three, with hosts apart
                        victim     the victim's processor, memory and bandwidth over time, under each flood
                        sizes      datagrams at every rate, for all sizes but the first
                        floods     every flood but plain datagrams, and those with a lane for the masters
  --from FILE         an earlier results.json: parts that are not measured now are taken from it
  --masters LIST      sizes of KmMR's cluster, from 4 to 10 (${USUAL.masters}); etcd has 3 members beside 4, else as many
  --floods LIST       for the parts "floods" and "victim" (all): ${namesOf(FLOODS).join(", ")}
  --defences LIST     for the part "defences" (all): ${namesOf(DEFENCES).join(", ")}
  --rates LIST        what the attacker may send beside nothing, in Mbit/s; max: what the machine gives. Floods other than
                      datagrams have the highest (${USUAL.rates})
  --link N            what the link of each host carries, in Mbit/s (50)
  --delay N           ms from any host to another in all parts (0, and 10 in the part "steps")
  --seconds N         how long each flood lasts; half of it where no request has to pass a full link (${USUAL.seconds})
  --long-seconds N    the same in the part "long" (${USUAL["long-seconds"]})
  --repeat N          how often the parts "sweep" and "steps" measure each point, and at most how often
                      "sizes" and "floods" measure one of KmMR that is near its limit (${USUAL.repeat})
  --repeat-others N   the same for floods, sizes, bft-smart (1) and defences (2)
  --minutes N         repetitions are left out so as to end a minute earlier; what is not done by then is cut off (${USUAL.minutes})
  --scenarios LIST    1: nobody is down; 2: as many are as may be (1,2)
  --victims LIST      (${USUAL.victims})
  --only SYSTEM       etcd, kmmr or bft-smart alone
  --seed N            for the order in which floods come (1)
  --out FOLDER        where results go (docs/experiments)
  --output FORMAT     text: the verdict; json: all results with it (text). Progress goes to standard error
  --help              this text

Exit codes: 0 no figure was missed; 3 one was, or the time was over; 1 KmMR could not be measured, did not serve again after a
flood or broke a bound that no busy machine explains, or a flood did not start; 2 wrong use, or not possible here.
`;

export interface ExperimentOptions {
  readonly parts: readonly PartName[];
  readonly from: string | undefined;
  readonly masters: readonly number[];
  readonly floods: readonly Flood[];
  readonly defences: readonly Defence[];
  readonly ratesMbit: readonly number[];
  readonly linkMbit: number;
  readonly delayMs: number;
  readonly windowMs: number;
  readonly longMs: number;
  readonly courseSeconds: Stretches;
  /** For all floods but datagrams. */
  readonly shortCourseSeconds: Stretches;
  readonly warmUpMaxMs: number;
  /** Whether no option says what to measure, or for how long, and nothing is missing here but perhaps BFT-SMaRt. */
  readonly isUsual: boolean;
  readonly isShort: boolean;
  readonly isThorough: boolean;
  readonly budgetMs: number;
  readonly repeat: number;
  readonly repeatOthers: number;
  readonly repeatDefences: number;
  readonly scenarios: readonly Scenario[];
  readonly victims: readonly Role[];
  readonly systems: readonly System[];
  readonly seed: number;
  /** Undefined: results are only printed. */
  readonly out: string | undefined;
  readonly output: "text" | "json";
  readonly help: boolean;
}

/** @throws UsageError */
export function parseOptions(argv: readonly string[]): ExperimentOptions {
  const given = parse(argv).values;
  const short = given.short ?? false;
  const isThorough = given.thorough ?? false;
  if (short && isThorough) throw new UsageError("give --short or --thorough, not both");
  const values = { ...(short ? SHORT : isThorough ? THOROUGH : USUAL), ...given };
  /** In the order of `all`. */
  const among = <T extends string>(name: string, text: string, all: readonly T[]) => {
    const chosen = text.split(",").map((part) => choice(name, part, all));
    return all.filter((each) => chosen.includes(each));
  };
  const named = <T extends { readonly name: string }>(name: string, text: string, all: readonly T[]) =>
    all.filter((each) => among(name, text, namesOf(all)).includes(each.name));
  const others = (usual: string) =>
    integerOption("--repeat-others", values["repeat-others"] ?? (isThorough ? values.repeat : usual), 1, 100);
  const usualParts = values.from === undefined ? PART_NAMES : [];
  return {
    parts: values.parts === undefined ? usualParts : among("--parts", values.parts, PART_NAMES),
    from: values.from,
    masters: values.masters.split(",").map((part) => integerOption("--masters", part, 4, 10)),
    floods: named("--floods", values.floods, FLOODS),
    defences: named("--defences", values.defences, DEFENCES),
    ratesMbit: values.rates
      .split(",")
      .map((part) => (part === "max" ? UNLIMITED_MBIT : integerOption("--rates", part, 1, UNLIMITED_MBIT))),
    linkMbit: integerOption("--link", values.link ?? "50", 1, 10_000),
    delayMs: integerOption("--delay", values.delay ?? "0", 0, 200),
    windowMs: integerOption("--seconds", values.seconds, 1, 100) * 1_000,
    longMs: integerOption("--long-seconds", values["long-seconds"], 1, 100) * 1_000,
    courseSeconds: short ? { before: 1, flooded: 1, after: 1 } : { before: 3, flooded: 6, after: 7 },
    shortCourseSeconds: { before: 1, flooded: short ? 1 : 3, after: 1 },
    warmUpMaxMs: short ? 500 : Number.POSITIVE_INFINITY,
    isUsual: Object.keys(given).every((name) => ["out", "output", "seed"].includes(name)),
    isShort: short,
    isThorough,
    budgetMs: integerOption("--minutes", values.minutes, 1, 10_000) * 60_000,
    repeat: integerOption("--repeat", values.repeat, 1, 100),
    repeatOthers: others("1"),
    repeatDefences: others(short ? "1" : "2"),
    scenarios: among("--scenarios", values.scenarios ?? "1,2", ["1", "2"]).map((part) =>
      part === "1" ? 1 : 2,
    ),
    victims: among<Role>("--victims", values.victims, ["follower", "leader"]),
    systems: values.only === undefined ? SYSTEMS : [choice("--only", values.only, SYSTEMS)],
    seed: integerOption("--seed", values.seed ?? "1", 0, 2 ** 32 - 1),
    out: values.out ?? (short ? undefined : "docs/experiments"),
    output: choice("--output", values.output ?? "text", ["text", "json"] as const),
    help: values.help ?? false,
  };
}

function parse(argv: readonly string[]) {
  const text = { type: "string" } as const;
  try {
    return parseArgs({
      args: [...argv],
      options: {
        short: { type: "boolean" },
        thorough: { type: "boolean" },
        parts: text,
        from: text,
        masters: text,
        floods: text,
        defences: text,
        rates: text,
        link: text,
        delay: text,
        seconds: text,
        "long-seconds": text,
        repeat: text,
        "repeat-others": text,
        minutes: text,
        scenarios: text,
        victims: text,
        only: text,
        seed: text,
        out: text,
        output: text,
        help: { type: "boolean" },
      },
    });
  } catch (error) {
    throw new UsageError(error instanceof Error ? error.message : String(error));
  }
}
