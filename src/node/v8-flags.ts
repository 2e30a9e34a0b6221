/** What V8 does by itself is made for pages in a browser. These settings are for a master. */
import { totalmem } from "node:os";
import { setFlagsFromString } from "node:v8";
import { containerMemoryBytes } from "./container-memory.ts";

/** Without it V8 collects the whole heap for every 64 MiB of buffers, which is every 64 large values. */
const MANY_BUFFERS_FLAG = "--external-memory-accounted-in-global-limit";

const RUNTIME_FLAGS = [
  // A master with one client runs each part of the protocol a few hundred times a second: with V8's own counts (400 calls for
  // Maglev, 500 after a change of types) it is slow for long after each start.
  "--invocation-count-for-maglev=30",
  "--minimum-invocations-after-ic-update=50",
  MANY_BUFFERS_FLAG,
  // After one burst in which requests wait for long V8 would make all later ones old at once, and with them all that they refer to.
  "--no-allocation-site-pretenuring",
  // With a limit of gigabytes V8 lets garbage grow to three times what is alive, buffers included, and malloc keeps the peak.
  "--heap-growing-percent=50",
  // The shape of a request's objects goes with the second collection of the whole heap that finds none of them, and with the shape
  // all compiled code that has used it: a master would compile its hottest code anew for as long as it runs.
  "--retain-maps-for-n-gc=1000000000",
  // So goes all that V8 has learnt of a function that was not called for six collections, such as those of a leader change.
  "--no-flush-bytecode",
] as const;

/**
 * Sets what can be set in a running process. To be called before the work begins. A V8 without one of these flags says
 * so on stderr ("Error: unrecognized flag ...") and goes on.
 */
export function setV8Flags(): void {
  for (const flag of RUNTIME_FLAGS) setFlagsFromString(flag);
  // Node has these behind getters, which compiled code calls at each use: 1 % of a master's time.
  for (const name of ["Buffer", "performance", "process"] as const) {
    Object.defineProperty(globalThis, name, { value: globalThis[name], writable: true });
  }
}

/** Calls after which V8 hands a function to Turbofan, its best compiler; the first is V8's own number. */
const TURBOFAN_AFTER_CALLS = { busy: 3000, serving: 500 } as const;
/** A master at which so many requests wait at once, or so many bytes for its log, counts as busy, and for so long. */
const CROWD = { requests: 8, logBytes: 64 * 1024, lastsMs: 5000 } as const;
/** Until a process is so old, types still change and much of what is compiled is thrown away: to hurry made its first puts half as long again. */
const YOUNG_MS = 20_000;
let turbofanAfterCalls: number = TURBOFAN_AFTER_CALLS.busy;
let crowdedUntilMs = 0;

/**
 * A master that serves few clients has its code made quick soon: with one, half of it would else be in the slower form for minutes.
 * Not one that catches up, or has a crowd to serve or large values to store: Turbofan then took half of its processor time, and what is hot there has
 * its calls soon enough. Nor one at rest, for which nobody waits.
 *
 * @param nowMs since the process began
 */
export function paceCompiler(isServing: boolean, waitingRequests: number, nowMs: number, logBytes = 0): void {
  if (waitingRequests >= CROWD.requests || logBytes >= CROWD.logBytes) crowdedUntilMs = nowMs + CROWD.lastsMs;
  const calls =
    TURBOFAN_AFTER_CALLS[isServing && nowMs >= Math.max(YOUNG_MS, crowdedUntilMs) ? "serving" : "busy"];
  if (calls !== turbofanAfterCalls) setFlagsFromString(`--invocation-count-for-turbofan=${calls}`);
  turbofanAfterCalls = calls;
}

/** For a command through which a whole state passes: those collections are a third of its processor time. */
export function expectManyBuffers(): void {
  setFlagsFromString(MANY_BUFFERS_FLAG);
}

/**
 * The young generation at its full size from the start, three times 16 MiB: what a request leaves behind mostly
 * dies before the collector looks at it, and each look stops the member for milliseconds. With 8 MiB that may
 * grow puts of one client take 7 % longer; with 32 MiB they win nothing, for 50 MiB more memory.
 */
const YOUNG_GENERATION_FLAGS = ["--min-semi-space-size=16", "--max-semi-space-size=16"] as const;

const MIB = 2 ** 20;
/** What V8's heap may take of a container's memory. */
export const CONTAINER_HEAP_SHARE = 0.75;
/** Not computed: this file is loaded before each start of a master, and the store must not be. A test compares the two. */
const DEFAULT_QUOTA_HEAP_MIB = 2560;

/**
 * Half of the machine's memory, for others live there, or three quarters of what a container may have. V8's own limit is
 * a quarter of the machine's: on one with 8 GiB the keys of a full quota would end the process. A small machine gives up
 * to three quarters, too, for the heap that the default quota needs.
 */
export function heapLimitMib(machineBytes: number, containerBytes: number): number {
  const isContained = containerBytes > 0 && containerBytes < machineBytes;
  if (isContained) return Math.floor((CONTAINER_HEAP_SHARE * containerBytes) / MIB);
  const forDefaultBytes = Math.min(DEFAULT_QUOTA_HEAP_MIB * MIB, CONTAINER_HEAP_SHARE * machineBytes);
  return Math.floor(Math.max(0.5 * machineBytes, forDefaultBytes) / MIB);
}

/** What Node has to be told when a master's process starts. */
export function memberNodeFlags(): string[] {
  const limitMib = heapLimitMib(totalmem(), containerMemoryBytes());
  // Nothing here uses AsyncLocalStorage, for which Node would do some work at each callback.
  return [...YOUNG_GENERATION_FLAGS, "--no-async-context-frame", `--max-old-space-size=${limitMib}`];
}

/**
 * For glibc, which reads them once: buffers of 4 MiB, in which data goes to LMDB, go back to the system when they are free, and
 * are not kept for the next ones. With 256 KiB memory is 2 % less again, but large values take 15 % more processor time: each of
 * their copies then has its pages mapped anew.
 */
const ALLOCATOR = {
  MALLOC_ARENA_MAX: "2",
  MALLOC_MMAP_THRESHOLD_: "4194304",
  MALLOC_TRIM_THRESHOLD_: "8388608",
} as const;

/** The environment of a master's process; what is set already stays. */
export function memberEnvironment(): NodeJS.ProcessEnv {
  return { ...ALLOCATOR, ...process.env };
}

/**
 * Puts the same command with those flags and that environment in this process's place; whoever started it may have chosen the
 * size of the heap. Same process number, same files, nothing of this process is left.
 */
export function startAgainWithFlags(): void {
  const given = [...process.execArgv, process.env.NODE_OPTIONS].join(" ");
  const hasFlags = /--max[-_](old[-_]space|heap)[-_]size/.test(given);
  const hasEnvironment = Object.keys(ALLOCATOR).every((name) => process.env[name] !== undefined);
  if (process.execve === undefined || (hasFlags && hasEnvironment)) return;
  const node = [process.execPath, ...(hasFlags ? [] : memberNodeFlags()), ...process.execArgv];
  process.execve(process.execPath, [...node, ...process.argv.slice(1)], memberEnvironment());
}
