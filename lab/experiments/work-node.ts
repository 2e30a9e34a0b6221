/**
 * A work node of the paper, as a process: `node work-node.ts ORDER`. It sends each request to all masters, in a closed
 * loop: the next one follows when so many masters have answered alike that one of them is right.
 */
import { readTlsFiles } from "../../src/cli/tls-files.ts";
import { AllMasters, type TxnRequest } from "../../src/client/all-masters.ts";
import { RequestError } from "../../src/client/request-error.ts";
import type { TlsFiles } from "../clusters/cluster.ts";

export interface WorkOrder {
  readonly request: TxnRequest;
  readonly urls: readonly string[];
  readonly tls: TlsFiles;
  /** So many masters may lie: one more must answer alike. */
  readonly faults: number;
}

/** What it prints twenty times a second, a line of JSON each. Times are of the machine's monotonic clock. */
export interface WorkReport {
  /** When each request was sent, and how long it took. */
  readonly answered: readonly (readonly [sentAtMs: number, tookMs: number])[];
  /** When the one was sent that waits. */
  readonly waitingSinceMs: number;
  /** When each master last answered; left out by a client that does not tell. */
  readonly heardAtMs?: readonly number[];
}

export const REPORT_INTERVAL_MS = 50;

/** The clock that all processes of a machine share. */
export function sharedNowMs(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}

class WorkNode {
  readonly #request: TxnRequest;
  readonly #masters: AllMasters;
  readonly #heardAtMs: number[];
  #sentAtMs = 0;
  #answered: [number, number][] = [];

  constructor({ request, urls, tls, faults }: WorkOrder) {
    this.#request = request;
    this.#heardAtMs = urls.map(() => 0);
    const answered = (master: number) => {
      this.#heardAtMs[master] = sharedNowMs();
    };
    this.#masters = new AllMasters({ endpoints: urls, tls: readTlsFiles(tls), faults, answered });
  }

  /** What was answered since the last report. */
  report(): WorkReport {
    const answered = this.#answered;
    this.#answered = [];
    return { answered, waitingSinceMs: this.#sentAtMs, heardAtMs: this.#heardAtMs };
  }

  async run(): Promise<never> {
    for (;;) {
      this.#sentAtMs = sharedNowMs();
      while (!(await this.#isDone()));
      this.#answered.push([this.#sentAtMs, sharedNowMs() - this.#sentAtMs]);
    }
  }

  async #isDone(): Promise<boolean> {
    try {
      await this.#masters.ask(this.#request);
      return true;
    } catch (error) {
      if (error instanceof RequestError) return false;
      throw error;
    }
  }
}

if (import.meta.main) {
  const node = new WorkNode(JSON.parse(process.argv[2]!) as WorkOrder);
  setInterval(() => process.stdout.write(`${JSON.stringify(node.report())}\n`), REPORT_INTERVAL_MS);
  await node.run();
}
