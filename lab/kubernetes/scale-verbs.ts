/** The latency of each verb of a control plane's API. */
import { randomBytes } from "node:crypto";
import { Histogram } from "../bench/histogram.ts";
import { usageOf } from "../bench/process-usage.ts";
import type { Api } from "./api.ts";
import { core } from "./objects.ts";
import { canGivePrecedence, withPrecedence } from "./precedence.ts";
import { inParallel } from "./scale-fill.ts";
import type { Session } from "./session.ts";

/** As the options of scale.ts say. */
export interface Load {
  readonly requests: number;
  readonly clients: number;
}

/** Takes a figure, whose name ends with its unit. */
type Note = (name: string, value: number, remark?: string) => void;

/** One part of the requests, and what it took of the processors. */
interface Round {
  readonly byVerb: Map<string, Histogram>;
  readonly tookMs: number;
  readonly cpuMs: { readonly members: number; readonly apiservers: number };
}

const PROBES = "/api/v1/namespaces/default/secrets";
/** Latency is measured in so many parts: how far their p99 are apart shows what is chance. */
const ROUNDS = 6;
/** The names of the figures that were measured with it begin so. */
export const WITH_PRECEDENCE = "store first: ";

/** Each client takes one object of 1 KB after the other through all verbs. Nothing is asked twice. */
async function latencies(apis: readonly Api[], { requests, clients }: Load): Promise<Map<string, Histogram>> {
  const byVerb = new Map<string, Histogram>();
  await inParallel(requests, clients, async (number) => {
    const ask = async (verb: string, method: string, path: string, body?: object) => {
      if (!byVerb.has(verb)) byVerb.set(verb, new Histogram());
      const startedMs = performance.now();
      await apis[number % apis.length]!.once(method, path, body);
      byVerb.get(verb)!.record(performance.now() - startedMs);
    };
    const name = `probe-${number}`;
    const path = `${PROBES}/${name}`;
    const probe = () => core("Secret", name, { data: { value: randomBytes(1_000).toString("base64") } });
    await ask("create", "POST", PROBES, probe());
    await ask("get", "GET", path);
    await ask("update", "PUT", path, probe());
    await ask("patch", "PATCH", `${path}?fieldManager=lab&force=true`, probe());
    await ask("list", "GET", PROBES);
    await ask("delete", "DELETE", path);
  });
  return byVerb;
}

function noteRounds(rounds: readonly Round[], note: Note): void {
  for (const verb of rounds[0]!.byVerb.keys()) {
    const parts = rounds.map(({ byVerb }) => byVerb.get(verb)!);
    const all = new Histogram();
    for (const part of parts) all.merge(part);
    const tailsMs = parts.map((part) => part.quantileMs(0.99).toFixed(0));
    note(`${verb} p50, ms`, all.quantileMs(0.5));
    note(`${verb} p99, ms`, all.quantileMs(0.99), ` (in its parts: ${tailsMs.join(", ")})`);
  }
  const sum = (of: (round: Round) => number) => rounds.reduce((total, round) => total + of(round), 0);
  for (const name of ["members", "apiservers"] as const) {
    const share = sum(({ cpuMs }) => cpuMs[name]) / sum(({ tookMs }) => tookMs);
    note(`meanwhile all ${name} take of a processor, %`, 100 * share);
  }
}

/**
 * Measures with the processors shared alike and, where that is allowed, in turns with the store's members running first.
 * Rejects when a request fails.
 */
export async function measureVerbs(
  { plane, store }: Session,
  apis: readonly Api[],
  { requests, clients }: Load,
  note: Note,
): Promise<void> {
  const members = store.members.map(({ pid }) => pid!);
  const apiservers = plane.apiServers.map((server) => server.process.pid!);
  const cpuMsOf = (pids: readonly number[]) => pids.reduce((sum, pid) => sum + usageOf(pid).cpuMs, 0);
  const oneRound = async (): Promise<Round> => {
    const before = { members: cpuMsOf(members), apiservers: cpuMsOf(apiservers) };
    const startedMs = performance.now();
    const byVerb = await latencies(apis, { clients, requests: Math.ceil(requests / ROUNDS) });
    const tookMs = performance.now() - startedMs;
    const cpuMs = {
      members: cpuMsOf(members) - before.members,
      apiservers: cpuMsOf(apiservers) - before.apiservers,
    };
    return { byVerb, tookMs, cpuMs };
  };
  // So that connections are open, and nobody is still busy with the filling.
  await oneRound();
  const mayGoFirst = canGivePrecedence();
  const alike: Round[] = [];
  const first: Round[] = [];
  while (alike.length < ROUNDS) {
    alike.push(await oneRound());
    if (mayGoFirst) first.push(await withPrecedence(members, oneRound));
  }
  noteRounds(alike, note);
  if (mayGoFirst) noteRounds(first, (name, value, remark) => note(WITH_PRECEDENCE + name, value, remark));
  else console.log("not measured with the store running first: that needs root");
}
