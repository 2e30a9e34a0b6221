/**
 * Remembers, beyond the death of the process, that it had the state open. Damage in the structure of LMDB's file is no
 * error that could be caught: it ends the process by a signal, at every start anew. So does much that the state is not to
 * blame for, such as kill -9: what the mark arouses is a suspicion, and the state is looked at before it is opened again.
 */
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { syncDirectory } from "../storage/log-segment.ts";

const FILE_NAME = "state-in-use";
/** Deaths in a row. One while the state is being opened counts for all of them. */
const SUSPICIOUS_COUNT = 4;
/**
 * A process that lived so long after it had opened the state did not die of it. Damage may be met late; but cuts of power over the
 * years must not add up, for a large state takes minutes to be looked at.
 */
const SETTLED_MS = 24 * 60 * 60 * 1000;

export class StateMark {
  readonly #dataDir: string;
  #deaths: number;
  #timer: NodeJS.Timeout | undefined;

  constructor(dataDir: string) {
    this.#dataDir = dataDir;
    const path = join(dataDir, FILE_NAME);
    // A file that was cut short says as much as any other.
    this.#deaths = existsSync(path) ? Number.parseInt(readFileSync(path, "utf8"), 10) || SUSPICIOUS_COUNT : 0;
  }

  /** Whether the state may be what ended the processes before. */
  get isSuspicious(): boolean {
    return this.#deaths >= SUSPICIOUS_COUNT;
  }

  /** The state was found to be whole, or is another one. */
  clear(): void {
    this.#deaths = 0;
  }

  /**
   * Before the state is looked at, and then opened. That may take longer than a probe allows, at each start anew: so the next one
   * tries without. If it dies, too, the one after it looks again.
   */
  examining(): void {
    this.#write(SUSPICIOUS_COUNT - 1);
  }

  /** Before the state is opened without that. */
  opening(): void {
    this.#write(SUSPICIOUS_COUNT);
  }

  /** All of it has been read once. */
  opened(): void {
    this.#write(this.#deaths + 1);
    this.#timer = setTimeout(() => this.#settled(), SETTLED_MS).unref();
  }

  #settled(): void {
    try {
      this.closed();
    } catch {
      // No reason to end a master: at worst its next death counts.
    }
  }

  /** After the state was closed in order. */
  closed(): void {
    clearTimeout(this.#timer);
    rmSync(join(this.#dataDir, FILE_NAME), { force: true });
    syncDirectory(this.#dataDir);
  }

  #write(deaths: number): void {
    const text = `${deaths}\nA process has the state open, or died while it had.\n`;
    writeFileSync(join(this.#dataDir, FILE_NAME), text, { mode: 0o600, flush: true });
    syncDirectory(this.#dataDir);
  }
}
