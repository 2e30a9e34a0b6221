/**
 * One master of a demo as a process of its own: started, watched and ended by the supervisor.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, openSync, readFileSync } from "node:fs";
import { extname, join } from "node:path";
import { z } from "zod";
import type { LieName } from "../lies/lies.ts";
import { memberEnvironment, memberNodeFlags } from "../node/v8-flags.ts";

/** A master that does not end by itself within this time is killed. */
const STOP_TIMEOUT_MS = 5_000;

/** What a supervised master says of itself, at each change. */
const masterReportSchema = z.object({
  serving: z.boolean(),
  /** Name of the leader, null while none is known. */
  leader: z.string().nullable(),
  regency: z.int(),
  /** Masters against which it has a proof, and what they did. */
  caught: z.array(z.object({ master: z.string(), what: z.string(), by: z.string() })),
});
export type MasterReport = z.infer<typeof masterReportSchema>;

/** What a master says once it has lied, because it was told to (lies/liar.ts). */
const confessionSchema = z.object({ told: z.record(z.string(), z.string()) });

const SILENT: MasterReport = { serving: false, leader: null, regency: 0, caught: [] };

export interface DemoProcessOptions {
  readonly name: string;
  readonly configFile: string;
  readonly logFile: string;
  /** Removed by the master itself when its supervisor is gone; undefined to keep everything. */
  readonly removeWhenOrphaned: string | undefined;
  /** Called at each report and at the end of the process. */
  readonly onChange: () => void;
  /** Called at the first lie that it tells, with what each other master was told where that can be said. */
  readonly onLie: (told: Readonly<Record<string, string>>) => void;
}

/** Starts a master's process and knows what became of it. */
export class DemoProcess {
  readonly name: string;
  readonly #options: DemoProcessOptions;
  #child: ChildProcess | undefined;
  #report: MasterReport = SILENT;
  #ended: Promise<void> = Promise.resolve();
  #ending = "";

  constructor(options: DemoProcessOptions) {
    this.name = options.name;
    this.#options = options;
  }

  get pid(): number | null {
    return this.#child?.pid ?? null;
  }

  get running(): boolean {
    return this.#child !== undefined;
  }

  get report(): MasterReport {
    return this.#report;
  }

  /** How the last process ended: `exit code 2`, `signal SIGKILL`. Empty before. */
  get ending(): string {
    return this.#ending;
  }

  start(): void {
    const log = openSync(this.#options.logFile, "a", 0o600);
    const main = join(import.meta.dirname, `main${extname(import.meta.filename)}`);
    const orphaned = this.#options.removeWhenOrphaned;
    const ear = new URL(`../lies/ear${extname(import.meta.filename)}`, import.meta.url).href;
    const args = [
      ...memberNodeFlags(),
      `--import=${ear}`,
      main,
      "node",
      "--config",
      this.#options.configFile,
      "--supervised",
    ];
    if (orphaned !== undefined) args.push("--remove-when-orphaned", orphaned);
    try {
      // A process group of its own: Ctrl-C in the terminal is for the supervisor, which ends all in order.
      const child = spawn(process.execPath, args, {
        stdio: ["ignore", log, log, "ipc"],
        detached: true,
        env: memberEnvironment(),
      });
      this.#child = child;
      child.on("message", (message) => {
        if (this.#child !== child) return;
        const confession = confessionSchema.safeParse(message);
        if (confession.success) this.#options.onLie(confession.data.told);
        const checked = masterReportSchema.safeParse(message);
        if (!checked.success) return;
        this.#report = checked.data;
        this.#options.onChange();
      });
      this.#ended = new Promise((resolve) => {
        const end = (ending: string) => {
          if (this.#child !== child) return;
          this.#child = undefined;
          this.#report = SILENT;
          this.#ending = ending;
          resolve();
          this.#options.onChange();
        };
        child.on("error", (error) => end(error.message));
        child.on("exit", (code, signal) => end(signal === null ? `exit code ${code}` : `signal ${signal}`));
      });
    } finally {
      closeSync(log);
    }
  }

  /** From now on it lies (lies/). */
  lie(name: LieName): void {
    this.#child?.send({ lie: name, configFile: this.#options.configFile });
  }

  /** Ends the process at once, as a power cut would. */
  async kill(): Promise<void> {
    this.#child?.kill("SIGKILL");
    await this.#ended;
  }

  /** Asks the process to end and waits until it has. */
  async stop(): Promise<void> {
    const child = this.#child;
    if (child === undefined) return;
    child.kill("SIGTERM");
    const timer = setTimeout(() => child.kill("SIGKILL"), STOP_TIMEOUT_MS);
    await this.#ended;
    clearTimeout(timer);
  }

  /** The last lines of its log, for people. */
  lastLogLines(count: number): string[] {
    try {
      return readFileSync(this.#options.logFile, "utf8").trimEnd().split("\n").slice(-count);
    } catch {
      return [];
    }
  }
}
