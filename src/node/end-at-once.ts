/** The end of a process that cannot go on. */
import { writeFileSync } from "node:fs";

/**
 * A core file would hold all memory, with the private keys in it. To be called at the start: at the end no file may be left to
 * open, and V8 and LMDB end a process without asking. Children inherit it.
 */
export function keepMemoryOutOfCoreFiles(): void {
  try {
    writeFileSync("/proc/self/coredump_filter", "0");
  } catch {
    // Not Linux, or /proc is not there.
  }
}

/**
 * Ends this process now, by SIGABRT, whatever its other threads do; what must be said has been said before. Not
 * `process.exit`: that waits for LMDB's writer, which may wait for this thread, and the process would stay for ever
 * with its ports open.
 */
export function endAtOnce(): never {
  // A signal to oneself does nothing where this is process 1 of a container; `abort` ends that one too, with a trace.
  process.kill(process.pid, "SIGABRT");
  process.abort();
}
