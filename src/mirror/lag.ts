/** Tells the operator of a copy that works, but does not keep up. */
import type { ComputedMetric } from "../gateway/metrics.ts";

/** Under load it always lacks something. It is behind where it lacks what the master had at the look before. */
const LOOK_MS = 30_000;

interface Revisions {
  /** Undefined while it has no whole state. */
  readonly master: number | undefined;
  /** 0 while it is not there. */
  readonly copy: number;
}

export interface MirrorLogger {
  info(message: string, fields?: Readonly<Record<string, unknown>>): void;
  warn(message: string, fields?: Readonly<Record<string, unknown>>): void;
}

/** By a timer of its own, for what copies may wait long for an answer. */
export function logLag(revisions: () => Revisions, logger: MirrorLogger): NodeJS.Timeout {
  let due = 0;
  let wasBehind = false;
  return setInterval(() => {
    const { master, copy } = revisions();
    // Other lines tell of these.
    if (master === undefined || copy === 0) return;
    const isBehind = copy < Math.min(due, master);
    if (isBehind && !wasBehind)
      logger.warn("the etcd beside this master is behind", { revisions: master - copy });
    if (wasBehind && !isBehind) logger.info("the etcd beside this master keeps up again");
    [due, wasBehind] = [master, isBehind];
  }, LOOK_MS).unref();
}

export function lagMetric(revisions: () => Revisions): ComputedMetric {
  return {
    name: "kmmr_etcd_copy_behind_revisions",
    help: "Revisions that this master has and the etcd beside it lacks; all while that does not follow.",
    type: "gauge",
    samples: () => {
      const { master, copy } = revisions();
      return master === undefined ? [] : [{ labels: {}, value: Math.max(master - copy, 0) }];
    },
  };
}
