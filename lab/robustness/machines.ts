/**
 * A machine for each member, made of this one: links that can be cut (network namespaces), a disk that can be filled (a
 * small tmpfs) and a clock that can jump (libfaketime, in the member's process only). All lie in namespaces of this
 * command: the links, disks and the clock of the real machine are not touched.
 */
import { execFile, execFileSync } from "node:child_process";
import {
  cpSync,
  existsSync,
  globSync,
  mkdirSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { appendFile } from "node:fs/promises";
import { join } from "node:path";
import { errorCode } from "../../src/node/folder.ts";
import type { ClusterMember, Host } from "../clusters/cluster.ts";
import { missingForNetwork, Network } from "../experiments/network.ts";

const LINK_MBIT = 10_000;
const DISK_MIB = 384;
/** The exit code of timeout(1). */
const TIMED_OUT = 124;
const BALLAST_STEP_BYTES = 8 * 2 ** 20;
/** No card has it: what is sent there is lost without a word, as behind a broken switch. */
const NOWHERE = "02:00:00:00:00:00";

/** What machines have of their own, beside links. */
export interface Parts {
  readonly disk: boolean;
  readonly clock: boolean;
}

interface Machine extends Host {
  readonly disk: string;
  readonly clockFile: string;
}

/** Where libfaketime is; undefined where it is not installed. */
export function faketimeLibrary(): string | undefined {
  return globSync("/usr/{,local/}{lib,lib64,lib/*-linux-*}/{,faketime/}libfaketimeMT.so.1")[0];
}

/** Why there can be no such machines here; undefined when there can. */
export function missingForMachines({ clock }: Parts): string | undefined {
  if (clock && faketimeLibrary() === undefined) return "clocks jump by libfaketime: install libfaketime";
  return missingForNetwork();
}

/** Only for a process that has network and mounts of its own: see `enterOwnNetwork`. */
export class Machines {
  readonly hosts: Machine[] = [];
  readonly #mounted: string[] = [];

  /** Makes so many; their disks and clocks lie in the folder. */
  static async make(count: number, folder: string, parts: Parts): Promise<Machines> {
    const machines = new Machines();
    // Before the folder is removed.
    process.prependListener("exit", () => machines.unmount(false));
    // libfaketime leaves files there for each process that is killed.
    if (parts.clock && !folder.startsWith("/dev/shm/")) mountMemory("/dev/shm");
    const network = new Network(LINK_MBIT);
    for (let number = 1; number <= count; number++) {
      const { address, enter } = await network.add(`m${number}`, true);
      const disk = join(folder, `disk${number}`);
      const clockFile = join(folder, `clock${number}`);
      mkdirSync(disk);
      if (parts.disk) {
        mountMemory(disk);
        machines.#mounted.push(disk);
      }
      writeFileSync(clockFile, "+0\n");
      const clock = parts.clock ? withClock(clockFile) : [];
      machines.hosts.push({
        address,
        enter: [...enter, ...clock],
        dataDir: join(disk, "data"),
        disk,
        clockFile,
      });
    }
    return machines;
  }

  #of(member: ClusterMember): Machine {
    return this.hosts.find(({ dataDir }) => dataDir === member.dataDir)!;
  }

  /** Loses all packets from one to the other, or lets them through again. Clients reach both all the time. */
  setLink(from: ClusterMember, to: ClusterMember, state: "cut" | "whole"): void {
    const [program, ...enter] = this.#of(from).enter;
    const { address } = this.#of(to);
    const change = state === "cut" ? ["replace", address, "lladdr", NOWHERE] : ["flush", "to", address];
    execFileSync(program, [...enter, "ip", "neighbour", ...change, "dev", "eth0", "nud", "permanent"]);
  }

  /** Whether the one gets a connection to the other within a second. */
  reaches(from: ClusterMember, to: ClusterMember): Promise<boolean> {
    const [program, ...enter] = this.#of(from).enter;
    const { hostname, port } = new URL(to.clientUrl);
    const connect = ["timeout", "1", "bash", "-c", `: </dev/tcp/${hostname}/${port}`];
    return new Promise((resolve) =>
      execFile(program, [...enter, ...connect], (error) => resolve(error?.code !== TIMED_OUT)),
    );
  }

  /** Takes all room that is free on its disk now. */
  async fillDisk(member: ClusterMember): Promise<void> {
    const { disk } = this.#of(member);
    if (!this.#mounted.includes(disk)) throw new Error(`${member.name} has no disk of its own to fill`);
    const zeros = Buffer.alloc(BALLAST_STEP_BYTES);
    try {
      for (;;) await appendFile(join(disk, "ballast"), zeros);
    } catch (error) {
      if (errorCode(error) !== "ENOSPC") throw error;
    }
  }

  /** Gives that room back. */
  freeDisk(member: ClusterMember): void {
    rmSync(join(this.#of(member).disk, "ballast"));
  }

  /** Its wall clock is so far ahead of the true one, within two seconds from now. Its steady clock goes on as it was. */
  setClock(member: ClusterMember, aheadSeconds: number): void {
    writeClock(this.#of(member).clockFile, aheadSeconds);
  }

  /** Takes the disks away. What is on them is lost, or kept in folders beside. */
  unmount(keepsData: boolean): void {
    for (const disk of this.#mounted.splice(0)) {
      const data = join(disk, "data");
      if (keepsData && existsSync(data))
        cpSync(data, `${disk}-data`, { recursive: true, filter: isNoSocket });
      execFileSync("umount", ["--lazy", disk]);
    }
  }
}

function isNoSocket(path: string): boolean {
  return !statSync(path).isSocket();
}

function mountMemory(folder: string): void {
  execFileSync("mount", ["-t", "tmpfs", "-o", `size=${DISK_MIB}m`, "tmpfs", folder]);
}

/** Writes the file of `withClock`, in one step: it may be read at any moment. */
export function writeClock(file: string, aheadSeconds: number): void {
  writeFileSync(`${file}.next`, `${aheadSeconds < 0 ? "" : "+"}${aheadSeconds}\n`);
  renameSync(`${file}.next`, file);
}

/** What is put before a command so that its clock is off by what the file says. Needs `faketimeLibrary`. */
export function withClock(file: string): readonly string[] {
  return [
    "env",
    `LD_PRELOAD=${faketimeLibrary()}`,
    `FAKETIME_TIMESTAMP_FILE=${file}`,
    "FAKETIME_CACHE_DURATION=1",
    "FAKETIME_DONT_FAKE_MONOTONIC=1",
    "FAKETIME_FORCE_MONOTONIC_FIX=0",
  ];
}
