/**
 * Lets some processes run before all others. Where Kubernetes and its store share two processors, that is as near as one
 * machine comes to a store with processors of its own: what is left of a difference is then not the wait for one.
 */
import { existsSync, readdirSync, writeFileSync } from "node:fs";
import { getPriority, setPriority } from "node:os";

/** Linux gives this some ninety times the usual share. */
const FIRST = -20;

/** Whether this process may hand out precedence: on Linux, as root. */
export function canGivePrecedence(): boolean {
  const usual = getPriority();
  try {
    setPriority(FIRST);
  } catch {
    return false;
  }
  setPriority(usual);
  return existsSync("/proc/self/task");
}

/** Does the work while these processes have precedence. Each has to be in a session of its own. */
export async function withPrecedence<T>(pids: readonly number[], work: () => Promise<T>): Promise<T> {
  const usual = getPriority(pids[0]);
  for (const pid of pids) setNice(pid, FIRST, FIRST);
  try {
    return await work();
  } finally {
    for (const pid of pids) setNice(pid, usual, 0);
  }
}

/** Linux shares processors out among threads, or first among sessions where it has these groups. */
function setNice(pid: number, ofThreads: number, ofSession: number): void {
  const group = `/proc/${pid}/autogroup`;
  if (existsSync(group)) writeFileSync(group, String(ofSession));
  for (const thread of readdirSync(`/proc/${pid}/task`)) {
    try {
      setPriority(Number(thread), ofThreads);
    } catch (error) {
      if (existsSync(`/proc/${pid}/task/${thread}`)) throw error;
    }
  }
}
