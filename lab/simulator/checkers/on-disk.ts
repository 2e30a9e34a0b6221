/**
 * Checks that what a member must not forget is on its disk when it leaves: an ACCEPT, a logged WRITE, a STOP, a STOPDATA. The checker of
 * promises sees a breach of this only where a crash falls into just that moment, and the member then says something else.
 */
import { toHex } from "../../../src/base/bytes.ts";
import { decodeLogEntry, type LogEntry } from "../../../src/consensus/log-records.ts";
import { decodeMessage, type Message } from "../../../src/consensus/messages.ts";
import type { MemberIndex } from "../../../src/replica/contract.ts";
import type { SimulatedLog } from "../disk.ts";
import type { Report } from "../history.ts";
import { type AimedKind, kindOf, ofView } from "../message-kinds.ts";

export type DurableLog = Pick<SimulatedLog, "firstSequence" | "durableSequence" | "read">;

const LOOKED_AT: ReadonlySet<AimedKind | undefined> = new Set(["write", "accept", "stop", "stopData"]);

/** What a record stands for, or a message needs a record of, in the same words. */
function promiseOf(said: LogEntry | Message): string | undefined {
  switch (said.type) {
    case "write":
    case "accept":
      if ("logged" in said && said.logged === undefined) return undefined;
      return `${said.type.toUpperCase()} (${said.cid}, ${said.regency}) for ${toHex(said.digest)}`;
    case "stop":
      return `STOP for regency ${said.regency}`;
    case "state":
      return `STOP for regency ${said.stopped}`;
    case "stopData":
      return `STOPDATA signed ${toHex(said.signature.subarray(0, 16))}`;
    default:
      return undefined;
  }
}

/** Of one member whose disk keeps what it has confirmed. */
export class OnDiskChecker {
  readonly #member: MemberIndex;
  readonly #log: DurableLog;
  readonly #report: Report;
  /** Each behind the number of its view. */
  readonly #promises = new Set<string>();
  #readUpTo = 0;

  constructor(member: MemberIndex, log: DurableLog, report: Report) {
    this.#member = member;
    this.#log = log;
    this.#report = report;
  }

  /** It sends a message of this view, without the mark of that. */
  sent(viewId: number, bytes: Uint8Array): void {
    const promise = LOOKED_AT.has(kindOf(bytes)) ? promiseOf(decodeMessage(bytes)) : undefined;
    if (promise === undefined) return;
    this.#read();
    if (this.#promises.has(`${viewId} ${promise}`)) return;
    const message = `member ${this.#member} sends its ${promise} in view ${viewId}, which is not on its disk`;
    this.#report({ checker: "onDisk", message });
  }

  /** It has lost its disk after all: what that held is promised still, and records are numbered anew. */
  lost(): void {
    this.#readUpTo = 0;
  }

  #read(): void {
    const log = this.#log;
    const first = Math.max(this.#readUpTo + 1, log.firstSequence);
    for (let sequence = first; sequence <= log.durableSequence; sequence++) {
      const record = ofView(log.read(sequence)!);
      const promise = record && promiseOf(decodeLogEntry(record.bytes));
      if (promise !== undefined) this.#promises.add(`${record!.viewId} ${promise}`);
    }
    this.#readUpTo = log.durableSequence;
  }
}
