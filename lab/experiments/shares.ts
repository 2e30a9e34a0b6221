/** Equal shares of the processors for all hosts, however many threads each has: a control group for each. */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmdirSync } from "node:fs";
import { join } from "node:path";
import { isAlive } from "../clusters/processes.ts";
import type { NetworkHost } from "./network.ts";

const PREFIX = "kmmr-lab-";
/** A group can go once its processes have, and those were killed a moment ago. */
const REMOVE_TRIES = 100;
const REMOVE_PAUSE_MS = 20;

/** Where groups with a share of the processors can be made, by the mounts and by the groups that this process is in. */
export function placeForGroups(
  mounts: string,
  ownGroups: string,
  controllersOf: (folder: string) => string,
): string | undefined {
  const entries = mounts.split("\n").map((line) => line.split(" "));
  const first = entries.find(([, , type, flags]) => type === "cgroup" && flags!.split(",").includes("cpu"));
  if (first !== undefined) {
    const own = ownGroups.split("\n").map((line) => line.split(":"));
    return join(first[1]!, own.find(([, names]) => names?.split(",").includes("cpu"))?.[2] ?? "");
  }
  // In the second version a group with processes can have no others below it, but for the topmost.
  const top = entries.find(([, , type]) => type === "cgroup2")?.[1];
  return top !== undefined && controllersOf(top).split(/\s+/).includes("cpu") ? top : undefined;
}

/** Groups that go when this process ends; those of one that was killed with -9 go with the next run. */
export class Shares {
  readonly #place: string;
  readonly #groups: string[] = [];

  private constructor(place: string) {
    this.#place = place;
    process.on("exit", () => {
      for (const group of this.#groups) remove(group, REMOVE_TRIES);
    });
  }

  /** Undefined where this machine lets it make none. Call it after the first `spawnBound`: processes have to end first. */
  static open(): Shares | undefined {
    const read = (path: string) => (existsSync(path) ? readFileSync(path, "utf8") : "");
    const place = placeForGroups(read("/proc/self/mounts"), read("/proc/self/cgroup"), (folder) =>
      read(join(folder, "cgroup.subtree_control")),
    );
    if (place === undefined) return undefined;
    try {
      for (const name of readdirSync(place)) {
        const owner = new RegExp(`^${PREFIX}([0-9]+)-`).exec(name)?.[1];
        if (owner !== undefined && !isAlive(Number(owner))) remove(join(place, name), 1);
      }
      const trial = join(place, `${PREFIX}${process.pid}-trial`);
      mkdirSync(trial);
      rmdirSync(trial);
      return new Shares(place);
    } catch {
      // As in most containers, where they may only be read.
      return undefined;
    }
  }

  /** The same host, with all that is started on it in a group of its own. New groups weigh the same. */
  give(host: NetworkHost): NetworkHost {
    const group = join(this.#place, `${PREFIX}${process.pid}-${host.name}`);
    mkdirSync(group);
    this.#groups.push(group);
    const joins = ["sh", "-c", 'echo $$ > "$0" && exec "$@"', join(group, "cgroup.procs")] as const;
    return { ...host, enter: [...joins, ...host.enter] };
  }
}

/** Synchronous: nothing else runs while a process exits. */
function remove(group: string, tries: number): void {
  for (let left = tries; left > 0; left--) {
    try {
      rmdirSync(group);
      return;
    } catch {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, REMOVE_PAUSE_MS);
    }
  }
}
