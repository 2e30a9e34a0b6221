/** `kmmr check`: has the masters look at all that they hold, and says what was wrong. */
import { setTimeout as delay } from "node:timers/promises";
import { Command } from "commander";
import { CallError, EtcdClient } from "../client/etcd-client.ts";
import { kmmrRpcs } from "../gateway/messages/kmmr-api.ts";
import type { MessageOf } from "../grpc/protobuf/message-type.ts";
import { EXCERPT_SIZE_BYTES } from "../store/differences.ts";
import { ExitCode } from "./exit-code.ts";
import { type OutputFormat, outputOption, withExamples } from "./output-option.ts";
import { progressBar } from "./progress-bar.ts";
import { formatSize, formatTable, printable, quoted } from "./table.ts";
import { type Target, type TargetOptions, targetOf, withTargetOptions } from "./target.ts";

interface CheckOptions extends TargetOptions {
  readonly output: OutputFormat;
  readonly values: boolean;
}

const ASK_INTERVAL_MS = 250;
/** Without any progress for so long a check is given up here; the master goes on with it. */
const STALLED_MS = 60_000;
/** A master that lies can seem to get on for ever. */
const DURATION_MAX_MS = 3_600_000;
/** The last that a Date holds. */
const TIME_MAX_MS = 8.64e15;
const SHORT_HASH_DIGITS = 8;

type Reply = MessageOf<typeof kmmrRpcs.checkState.response.specs>;
type Mark = {
  readonly sizeBytes: number;
  readonly sha256: string;
  /** The value, or the part of a long one in which it begins to differ; null where the master has not said it. */
  readonly excerpt: { readonly offsetBytes: number; readonly base64: string } | null;
} | null;
type SentMark = { sizeBytes?: number; hash?: string; excerpt?: string; offsetBytes?: number };

export interface ShownFinding {
  readonly foundAt: string;
  /** Null while it is wrong. */
  readonly mendedAt: string | null;
  /** Whether this check has found it, and none before. */
  readonly isNew: boolean;
  readonly what: string;
  readonly differences: readonly {
    readonly key: string;
    readonly revision: number;
    /** What lay at this master, and what all others have; null for nothing. */
    readonly found: Mark;
    readonly right: Mark;
  }[];
}

/** What became of one master. */
export interface CheckedMaster {
  readonly name: string;
  readonly endpoint: string;
  /** `mended`: it was wrong, and is right now. */
  readonly result: "right" | "mended" | "unknown";
  readonly checkedBytes: number;
  readonly findings: readonly ShownFinding[];
  /** Why nothing is known. */
  readonly problem: string | null;
}

function markOf({ sizeBytes = 0, hash = "", excerpt = "", offsetBytes = 0 }: SentMark = {}): Mark {
  if (sizeBytes < 0) return null;
  // A master that lies may send more.
  const base64 = Buffer.from(excerpt.slice(0, EXCERPT_SIZE_BYTES), "latin1").toString("base64");
  return {
    sizeBytes,
    sha256: Buffer.from(hash, "latin1").toString("hex"),
    excerpt: excerpt === "" ? null : { offsetBytes, base64 },
  };
}

function timeOf(ms: number): string {
  return new Date(Math.min(Math.max(ms, 0), TIME_MAX_MS)).toISOString();
}

/** What a master has found wrong with its state; new is what it found after a time. */
export function findingsOf({ findings = [] }: Reply, sinceMs: number): ShownFinding[] {
  return findings.map(({ foundAtMs = 0, mendedAtMs = 0, what = "", differences = [] }) => ({
    foundAt: timeOf(foundAtMs),
    mendedAt: mendedAtMs === 0 ? null : timeOf(mendedAtMs),
    isNew: foundAtMs > sinceMs,
    what,
    differences: differences.map(({ key = "", revision = 0, found, right }) => ({
      key: Buffer.from(key, "latin1").toString(),
      revision,
      found: markOf(found),
      right: markOf(right),
    })),
  }));
}

/** Checks one master; `progress` is told how far it is, from 0 to 1. */
async function checkOne(
  { tls, timeoutMs }: Target,
  endpoint: string,
  withValues: boolean,
  progress: (part: number) => void,
): Promise<CheckedMaster> {
  const client = new EtcdClient(endpoint, tls, timeoutMs);
  const ask = (start: boolean) => client.call(kmmrRpcs.checkState, { start });
  let name = "?";
  try {
    const before = await ask(false);
    const members = await client.members().catch(() => []);
    name = members.find(({ id }) => id === before.header?.member_id)?.name ?? name;
    const sinceMs = (before.findings ?? []).reduce((last, { foundAtMs = 0 }) => Math.max(last, foundAtMs), 0);
    let reply = await ask(true);
    let movedAtMs = performance.now();
    const endMs = movedAtMs + DURATION_MAX_MS;
    while (reply.isAsked === true && performance.now() < Math.min(movedAtMs + STALLED_MS, endMs)) {
      await delay(ASK_INTERVAL_MS);
      let next = await ask(false);
      // A master forgets the question where the members change.
      if (next.isAsked !== true && next.checkedAtMs === before.checkedAtMs) next = await ask(true);
      if (next.checkedBytes !== reply.checkedBytes) movedAtMs = performance.now();
      reply = next;
      progress((reply.checkedBytes ?? 0) / Math.max(reply.totalBytes ?? 0, 1));
    }
    const isDone = reply.isAsked !== true;
    if (withValues) reply = await client.call(kmmrRpcs.checkState, { withValues });
    const findings = findingsOf(reply, sinceMs);
    return {
      name,
      endpoint,
      result: !isDone ? "unknown" : findings.some(({ isNew }) => isNew) ? "mended" : "right",
      checkedBytes: reply.checkedBytes ?? 0,
      findings,
      problem: isDone ? null : "it does not get on with the check; kmmr status may say why",
    };
  } catch (error) {
    if (!(error instanceof CallError)) throw error;
    return { name, endpoint, result: "unknown", checkedBytes: 0, findings: [], problem: error.message };
  } finally {
    progress(1);
    client.close();
  }
}

function shownMark(mark: Mark): string {
  if (mark === null) return "nothing";
  const { sizeBytes, sha256 } = mark;
  return `${sizeBytes} ${sizeBytes === 1 ? "byte" : "bytes"} (${sha256.slice(0, SHORT_HASH_DIGITS)})`;
}

/** One difference, without the values: they may be secret. */
export function differenceText({ key, revision, found, right }: ShownFinding["differences"][number]): string {
  return `${JSON.stringify(key)}, revision ${revision}: ${shownMark(found)} in place of ${shownMark(right)}`;
}

function valueLines(label: string, mark: Mark): string[] {
  if (mark === null || mark.excerpt === null) return [];
  const { offsetBytes, base64 } = mark.excerpt;
  const bytes = Buffer.from(base64, "base64");
  const from = offsetBytes === 0 ? "" : `, from byte ${offsetBytes}`;
  const more = offsetBytes + bytes.length < mark.sizeBytes ? "..." : "";
  return [`    ${label}${from}: ${quoted(bytes.toString("latin1"))}${more}`];
}

/** The answer for people. */
export function checkText(checked: readonly CheckedMaster[]): string {
  // Each says itself who it is, so a liar may go by another's name.
  const masters = checked.map((master) =>
    checked.some((other) => other !== master && other.name === master.name)
      ? { ...master, name: `${master.name} at ${master.endpoint}` }
      : master,
  );
  const rows = masters.map(({ name, result, checkedBytes, problem }) => [
    name,
    problem === null ? formatSize(checkedBytes) : "-",
    problem ?? (result === "right" ? "all right" : "was wrong, and is right again"),
  ]);
  const lines = masters.flatMap(({ name, findings }) =>
    findings.flatMap(({ what, foundAt, isNew, differences }) => [
      `\n${printable(`${name}: ${what}`)} (${isNew ? "" : "found earlier, "}${foundAt})`,
      ...differences.flatMap((difference) => [
        `  ${printable(differenceText(difference))}`,
        ...valueLines("found", difference.found),
        ...valueLines("right", difference.right),
      ]),
    ]),
  );
  return [
    formatTable(["MASTER", "CHECKED", "RESULT"], rows, ["CHECKED"]),
    ...lines.map((line) => `${line}\n`),
  ].join("");
}

async function check(options: CheckOptions): Promise<void> {
  const target = targetOf(options);
  const bar = progressBar(target.endpoints.length);
  const masters = await Promise.all(
    target.endpoints.map((endpoint, index) =>
      checkOne(target, endpoint, options.values, (part) => bar.note(index, part)),
    ),
  );
  bar.end();
  if (options.output === "json") console.log(JSON.stringify({ masters }));
  else process.stdout.write(checkText(masters));
  const results = masters.map(({ result }) => result);
  if (results.includes("unknown")) process.exitCode = ExitCode.unknown;
  else if (results.includes("mended")) process.exitCode = ExitCode.failure;
}

/** The `check` command. */
export function checkCommand(): Command {
  const command = new Command("check").description(
    "have each master compare all that it holds with what a quorum signed; what is wrong is mended",
  );
  withTargetOptions(command)
    .option("--no-values", "leave out the values that were wrong and right: they may be secrets")
    .addOption(outputOption())
    .action(check);
  return withExamples(
    command,
    ["kmmr check", "kmmr check --no-values --output json | jq '.masters[].findings'"],
    [
      "0  all of it is right",
      "1  something was wrong, and is mended",
      "2  wrong use",
      "4  not every master has done it",
    ],
  );
}
