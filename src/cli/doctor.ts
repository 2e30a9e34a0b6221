/** `kmmr doctor`: how the cluster is in plain words, what to do, and what alerts and lines of the log mean. */
import { Command } from "commander";
import { EtcdClient } from "../client/etcd-client.ts";
import { LOST_DATA } from "../node/state-findings.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { explain } from "./explanations.ts";
import { type OutputFormat, outputOption, withExamples } from "./output-option.ts";
import { type ScreenOptions, show, watchOption, wrapped } from "./screen.ts";
import {
  askStatus,
  type ClusterStatus,
  CONFIRM,
  DISSENTED,
  nameOf,
  type StatusRow,
  unconfirmedText,
} from "./status.ts";
import { type Target, type TargetOptions, targetOf, withTargetOptions } from "./target.ts";

/** What is wrong with one master, and what to do. */
interface Complaint {
  readonly master: string;
  readonly what: string;
  readonly action: string;
}

const REPLACE_LIAR = "Take its machine for an intruder's. kmmr evidence list; then kmmr member replace.";
const START_OR_REPLACE =
  "Start it, or its host. It catches up by itself. If it is gone for good: kmmr member replace.";
/** A change of the masters takes a quorum. */
const START_OR_RECOVER =
  "Start it, or its host. None can be replaced without a quorum. If too many are gone for good: kmmr recover.";

/** By what `kmmr status` says of a master, the first that fits. */
const ADVICE: readonly (readonly [says: RegExp, what: string | undefined, action: string])[] = [
  [
    new RegExp(`^${DISSENTED}`),
    "it signed another state or execution than a quorum in the last day: it was damaged, or it lies",
    "kmmr evidence list says when. If its log names no damage at that time: kmmr member replace.",
  ],
  [
    /no member any more/,
    undefined,
    "Stop it, and destroy its keys. Not if the others still list it: kmmr doctor 'this master is no member any more'.",
  ],
  [
    new RegExp(LOST_DATA),
    undefined,
    "Nothing: it comes back by itself. If more hosts say so than may fail: kmmr recover.",
  ],
  [
    /CORRUPT/,
    undefined,
    "Wait a minute; kmmr check says what it was. If it stays: docs/operations.md, Half of the masters differ.",
  ],
  [
    /NOSPACE/,
    "the quota is used up, and only deletes are taken",
    "Delete and compact, or kmmr settings set quota=...",
  ],
  [/this clock is/, undefined, "Set the clock (NTP). Until then it may count as failed."],
  [
    /no leader/,
    "it hears of no leader",
    "If others are down, bring those back. If they serve, look at its network, and whether kmmr member list there still has it.",
  ],
  [/^learner,|takes its state/, undefined, "Wait: it takes its state."],
  [/^behind$/, "it is behind the others", "Wait. If it does not end, look at its disk and processor."],
  [
    /certificate has expired/,
    undefined,
    "Look at this host's clock. If it is right: kmmr certificates renew, and copy the new ones to the hosts.",
  ],
  [/certificate|https|TLS/, undefined, "Name the right files with --cacert, --cert and --key."],
  // A master closes on a certificate without a word, and so does a tunnel to one that is down.
  [
    /broken/,
    undefined,
    "If it runs, it does not take your --cert: that has ended, lacks clientAuth, or is of another host or cluster. Its log says which, once a minute: 'a client was refused for its certificate'. If it does not run, start it.",
  ],
  [/refused|no answer|ENOTFOUND|EHOSTUNREACH/, undefined, START_OR_REPLACE],
];

function complaintOf(master: string, { problem, caught }: StatusRow, lacksQuorum: boolean): Complaint {
  // Not by the text, which a liar can write.
  if (caught) return { master, what: problem!, action: REPLACE_LIAR };
  const found = ADVICE.find(([says]) => says.test(problem!));
  const action = found?.[2] ?? "Look at its log; kmmr doctor 'LINE' explains a line of it.";
  return {
    master,
    what: found?.[1] ?? problem!,
    action: lacksQuorum && action === START_OR_REPLACE ? START_OR_RECOVER : action,
  };
}

/** As the alerts KmmrAlmostFull and KmmrCertificatesEnd have them. */
const ALMOST_FULL = 0.8;
const CERTIFICATES_SOON_DAYS = 30;
const DAY_SECONDS = 24 * 60 * 60;

/** What will stop a master that is well now, by its page of metrics: not everybody has a Prometheus. */
export function troublesAhead(master: string, page: string, nowMs: number): Complaint[] {
  // Not a number where it is missing or +Inf, and then no comparison holds.
  const read = (name: string) => Number(new RegExp(`^${name} (\\S+)$`, "m").exec(page)?.[1]);
  const used = read("etcd_mvcc_db_total_size_in_use_in_bytes") / read("etcd_server_quota_backend_bytes");
  const days = (read("kmmr_certificate_end_timestamp_seconds") - nowMs / 1000) / DAY_SECONDS;
  const troubles: Complaint[] = [];
  if (used > ALMOST_FULL) {
    const what = `${Math.floor(100 * used)} % of the quota are used; when all is, only deletes are taken`;
    troubles.push({ master, what, action: "Delete and compact, or kmmr settings set quota=..." });
  }
  const usedOfShare = read("kmmr_party_share_used_ratio");
  if (usedOfShare > ALMOST_FULL) {
    const what = `its party has used ${Math.floor(100 * usedOfShare)} % of its share of the quota; when all is, its puts are refused`;
    const action =
      "See kmmr rules show. Delete, and compact four minutes later; or kmmr settings set quota=...";
    troubles.push({ master, what, action });
  }
  if (days < CERTIFICATES_SOON_DAYS) {
    const what = `a certificate of its client port ${days < 0 ? "has ended" : `ends in ${days.toFixed(1)} days`}`;
    troubles.push({ master, what, action: "kmmr certificates renew, and copy the new ones to the hosts." });
  }
  return troubles;
}

async function lookAhead({ rows }: ClusterStatus, { tls, timeoutMs }: Target): Promise<Complaint[]> {
  const found = rows
    .filter(({ healthy }) => healthy)
    .map(async (row) => {
      const page = await new EtcdClient(row.endpoint, tls, timeoutMs).metrics();
      return troublesAhead(nameOf(row, rows), page, Date.now());
    });
  return (await Promise.all(found)).flat();
}

interface Diagnosis {
  readonly verdict: string;
  readonly complaints: Complaint[];
}

/** The first sentence, and what is wrong where. */
export function diagnose(status: ClusterStatus, ahead: readonly Complaint[] = []): Diagnosis {
  const { rows, quorum, tolerated, localOnly, exitCode, advice } = status;
  const unwell = rows.filter(({ problem }) => problem !== null);
  const complaints = [
    ...unwell.map((row) => complaintOf(nameOf(row, rows), row, exitCode === ExitCode.severe)),
    ...status.unconfirmed.map((claim) => ({
      master: claim.names.join(", "),
      what: unconfirmedText(claim),
      action: CONFIRM,
    })),
    ...ahead,
  ];
  const voters = rows.filter(({ learner }) => !learner).length + localOnly;
  if (advice !== null) return { verdict: `${advice}.`, complaints };
  if (tolerated !== null && tolerated < 0) {
    return {
      verdict: "More masters lied than these bear: nothing they say is certain any more.",
      complaints,
    };
  }
  if (exitCode === ExitCode.severe) {
    const verdict = `NO QUORUM: ${quorum} of ${voters} masters are needed. Nothing is lost, and nothing is written. One more master is often enough.`;
    return { verdict, complaints };
  }
  const unseen = localOnly === 0 ? "" : ` ${localOnly} more answer on their own hosts only: ask there, too.`;
  if (exitCode === ExitCode.ok && ahead.length === 0) {
    if (localOnly > 0) return { verdict: `Nothing is wrong here.${unseen}`, complaints };
    const spare = tolerated === 0 ? "none of them may fail" : `${tolerated} of them may fail`;
    return { verdict: `All is well: ${voters} masters, and ${spare}.${unseen}`, complaints };
  }
  return { verdict: `The cluster works, and somebody has to look after it.${unseen}`, complaints };
}

function textOf({ verdict, complaints }: Diagnosis): string {
  const parts = complaints.map(
    ({ master, what, action }) =>
      `\n${wrapped(`${master}: ${what}`, 2)}${wrapped(`  -> ${action}`.trim(), 3)}`,
  );
  return `${wrapped(verdict)}${parts.join("")}`;
}

function explainText(text: string, output: OutputFormat): void {
  const found = explain(text);
  if (found === undefined) {
    throw new CommandError(
      "it is no alert, and no line that a master logs, unless at the level debug. For what kmmr status says, and other errors of clients, run kmmr doctor without a text",
    );
  }
  const { name, means, action } = found;
  if (output === "json") console.log(JSON.stringify(found));
  else
    process.stdout.write(
      `${name}\n${wrapped(`It means: ${means}.`, 2)}${wrapped(`What to do: ${action}.`, 2)}`,
    );
}

async function doctor(text: string | undefined, options: TargetOptions & ScreenOptions): Promise<void> {
  const { output } = options;
  if (text !== undefined) {
    explainText(text, output);
    return;
  }
  const target = targetOf(options);
  await show(options, async () => {
    const status = await askStatus(target);
    const ahead = await lookAhead(status, target);
    process.exitCode =
      status.exitCode === ExitCode.ok && ahead.length > 0 ? ExitCode.failure : status.exitCode;
    const diagnosis = diagnose(status, ahead);
    return output === "json" ? `${JSON.stringify(diagnosis)}\n` : textOf(diagnosis);
  });
}

/** The `doctor` command. */
export function doctorCommand(): Command {
  const command = new Command("doctor")
    .description(
      "say in plain words how the cluster is and what to do, or what an alert or a line of the log means",
    )
    .argument("[text]", "name of an alert, a line of a master's log, or a client's error");
  withTargetOptions(command).addOption(watchOption()).addOption(outputOption()).action(doctor);
  return withExamples(
    command,
    [
      "kmmr doctor",
      "kmmr doctor --watch",
      "kmmr doctor KmmrClockOff",
      "journalctl -u kmmr -o cat -n 1 | xargs -0 kmmr doctor",
    ],
    [
      "0  all is well",
      "1  the cluster works, and needs somebody; or nothing is known of that text",
      "2  wrong use",
      "3  no quorum",
      "4  unknown: no endpoint answered, or too few masters could be asked",
    ],
  );
}
