/**
 * What is left of a cluster that lost the data of more masters than may fail goes on as a new one: same masters, same keys, same
 * addresses, another id, and the state that one master had. The operators sign that, for it decides alone what is true from
 * then on. Each host is given the same files.
 */

import { createHash } from "node:crypto";
import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
} from "node:fs";
import { dirname, join, resolve } from "node:path";
import { parseDocument } from "yaml";
import { equalBytes } from "../base/bytes.ts";
import type { SignedChange } from "../replica/signed-change.ts";
import { syncDirectory } from "../storage/log-segment.ts";
import { parseChange } from "./change-file.ts";
import { hashOfOpenFile } from "./file-hash.ts";
import {
  clusterLineOf,
  hasOtherVolume,
  isLogOf,
  wasStartedIn,
  writeFirstStartMark,
  writeRestoredMark,
} from "./first-start.ts";
import { replaceFile } from "./folder.ts";
import { formatGenesis, type Genesis, parseGenesis } from "./genesis.ts";
import { hasIncarnation } from "./incarnation.ts";
import { knownViews } from "./known-views.ts";
import { STATE_FOLDER } from "./member-state.ts";
import { BUILDING_FOLDER, RestoreError } from "./new-state.ts";
import { checkWritable, loadConfigAsMaster } from "./owner.ts";
import { LOCK_FILE, lockFolder } from "./process-lock.ts";
import { decodeRecovery, RECOVERY_FILES } from "./recovery-order.ts";
import { type RestoredState, restoreInto } from "./restore.ts";
import { DATA_FILE } from "./state-copy.ts";
import type { KnownView } from "./view-chain.ts";

/** Clients may have seen revisions that are lost: none comes twice, and whoever watches begins anew. */
const BUMP_REVISION = 1_000_000_000;
/** The rules of execution of v0.1.0. */
const LEAST_RULES = 11;
/** Beside the config file. */
const KEPT_GENESIS = "genesis.before-recovery.json";

/** An id that nobody can choose: with that of an earlier cluster, what the masters signed there would count again. */
function idAfter(before: bigint, nonce: bigint): bigint {
  return (createHash("sha256").update(`${before} ${nonce}`).digest().readBigUInt64BE() >> 1n) | 1n;
}

/** The masters that there are, as the first ones of another cluster. */
export function genesisAfter(
  { rules = 1, clockBoundMs }: Genesis,
  { membership, members, operators }: KnownView,
  quotaBytes: number,
  nonce: bigint,
): Genesis {
  const voters = members.filter(({ isLearner }) => isLearner !== true);
  return {
    clusterId: idAfter(membership.clusterId, nonce),
    // Not this program's newest: in the middle of an upgrade both versions have to load it, and the way back has to stay open.
    rules: Math.max(rules, LEAST_RULES),
    clockBoundMs,
    operators,
    quotaBytes,
    members: voters.map(({ number: _, isLearner: _none, ...member }) => member),
  };
}

export interface LoadOptions {
  /** With the files of RECOVERY_FILES. */
  readonly folder: string;
  readonly configFile: string;
  readonly progress?: ((step: number, part: number) => void) | undefined;
}

/** The files of a folder that only root may read, perhaps. */
interface OpenRecovery {
  readonly folder: string;
  readonly genesis: string;
  readonly change: string;
  /** Of the state. */
  readonly descriptor: number;
}

/** Checks that the operators of this master's cluster have signed these files. Throws GenesisError or RestoreError. */
function checkRecovery(files: OpenRecovery, before: Genesis, known: readonly SignedChange[]): void {
  const { folder, genesis, change, descriptor } = files;
  const { signed, current } = parseChange(change, before);
  const { clusterId, quotaBytes, nonce, genesisHash, stateHash } = decodeRecovery(signed.change);
  if (clusterId !== before.clusterId) {
    throw new RestoreError(
      `${folder}: is for another cluster than this master's (after another recovery that was given up, put ${KEPT_GENESIS} back as its genesis first)`,
    );
  }
  if (!known.every((view) => current.changes.some((told) => equalBytes(told.change, view.change)))) {
    throw new RestoreError(
      `${folder}: leaves out a change of members or operators that this master knows, so a key that was taken away may have signed it. ` +
        "Load it nowhere: start this master, and run kmmr recover again with it among the endpoints",
    );
  }
  for (const [name, hash, found] of [
    [RECOVERY_FILES.genesis, genesisHash, createHash("sha256").update(genesis).digest()],
    [RECOVERY_FILES.state, stateHash, hashOfOpenFile(descriptor)],
  ] as const) {
    if (equalBytes(found, hash)) continue;
    throw new RestoreError(
      `${join(folder, name)}: is not the file that the operators have signed: copy it again`,
    );
  }
  // Operators sign its hash, and are not shown what stands in it.
  const next = parseGenesis(genesis);
  const expected = genesisAfter(before, current, quotaBytes, nonce);
  if (formatGenesis(expected) !== formatGenesis(next)) {
    throw new RestoreError(
      `${join(folder, RECOVERY_FILES.genesis)}: does not follow from the cluster that was. Load it nowhere: have another party run kmmr recover, with this version of kmmr`,
    );
  }
}

/**
 * Makes a stopped master one of the cluster that goes on. What it had stays in a folder beside. Where that was interrupted it can be
 * done again. Root becomes the master's user. Throws ConfigError, GenesisError, RestoreError or LockedError.
 */
export async function loadRecovery(options: LoadOptions): Promise<RestoredState> {
  const { folder } = options;
  const genesis = readFileSync(join(folder, RECOVERY_FILES.genesis), "utf8");
  const change = readFileSync(join(folder, RECOVERY_FILES.change), "utf8");
  const descriptor = openSync(join(folder, RECOVERY_FILES.state), "r");
  try {
    return await load({ folder, genesis, change, descriptor }, options);
  } finally {
    closeSync(descriptor);
  }
}

async function load(files: OpenRecovery, { configFile, progress }: LoadOptions): Promise<RestoredState> {
  const { folder, descriptor } = files;
  const config = loadConfigAsMaster(configFile);
  const { dataDir, genesisFile, name } = config;
  const configFolder = dirname(resolve(configFile));
  for (const path of [dataDir, configFolder, dirname(genesisFile)]) checkWritable(path);
  const lock = await lockFolder(dataDir, `master ${name}`);
  try {
    // A genesis that was put in place before an interruption leads back to the one before.
    const present = parseGenesis(readFileSync(genesisFile, "utf8"));
    const keptFile = join(configFolder, KEPT_GENESIS);
    const next = parseGenesis(files.genesis);
    const isAgain = present.clusterId === next.clusterId;
    const cluster = clusterLineOf(next.clusterId);
    if (isAgain && hasOtherVolume(cluster, configFolder, dataDir)) {
      throw new RestoreError(
        `it was loaded into another volume than is at ${dataDir} now: mount that one, or put ${KEPT_GENESIS} back as the genesis and load it again`,
      );
    }
    // Whatever its genesis says: the old one comes back with a copy of its folder.
    if (
      wasStartedIn(cluster, configFolder) ||
      (isAgain ? hasIncarnation(dataDir) : isLogOf(cluster, join(dataDir, "log")))
    ) {
      const advice = isAgain
        ? ""
        : `: copy ${join(folder, RECOVERY_FILES.genesis)} to ${genesisFile}, and start it`;
      throw new RestoreError(`${name} has been started with it already${advice}`);
    }
    const before = isAgain ? parseGenesis(readFileSync(keptFile, "utf8")) : present;
    const aside = readdirSync(dataDir).filter((entry) => entry.startsWith(asideName(before.clusterId)));
    const dataDirs = [dataDir, ...aside.map((entry) => join(dataDir, entry))];
    checkRecovery(files, before, await knownViews(before, config.viewFile, dataDirs));
    if (!next.members.some((member) => member.name === name)) {
      throw new RestoreError(`${name} is none of the masters that go on`);
    }
    // Before anything is given up: the disk may be full, or the file a liar's.
    const building = join(dataDir, BUILDING_FOLDER);
    const isUnfinished = existsSync(building);
    const clear = () =>
      rmSync(isUnfinished ? join(building, DATA_FILE) : building, { recursive: true, force: true });
    clear();
    const source = {
      file: join(folder, RECOVERY_FILES.state),
      descriptor,
      bumpRevision: BUMP_REVISION,
      progress,
    };
    // The last writes of a full store went beyond the quota. It still takes deletions, and has no other way back.
    const restored = await restoreInto(building, Number.POSITIVE_INFINITY, source).catch((error: unknown) => {
      clear();
      throw error;
    });
    // Without its data and with the old genesis it is one that lost its disk, with the new one, too: never one that may vote at once.
    setAside(dataDir, present.clusterId);
    if (!isAgain) {
      replaceFile(keptFile, readFileSync(genesisFile, "utf8"));
      replaceFile(genesisFile, files.genesis);
    }
    // The try before may have been killed just behind its rename.
    syncDirectory(dirname(genesisFile));
    if (config.viewFile !== undefined) {
      const document = parseDocument(readFileSync(configFile, "utf8"));
      document.delete("viewFile");
      replaceFile(configFile, String(document));
    }
    writeRestoredMark(cluster, configFolder);
    writeFirstStartMark(configFolder);
    syncDirectory(configFolder);
    renameSync(building, join(dataDir, STATE_FOLDER));
    syncDirectory(dataDir);
    return restored;
  } finally {
    lock.release();
  }
}

const asideName = (clusterId: bigint): string => `before-recovery-${clusterId.toString(16)}`;

/** Within the data directory: that may be a disk of its own, whose lost+found only root can move. */
function setAside(dataDir: string, clusterId: bigint): void {
  const entries = readdirSync(dataDir).filter(
    (entry) =>
      entry !== BUILDING_FOLDER &&
      entry !== "lost+found" &&
      !entry.startsWith(LOCK_FILE) &&
      !entry.startsWith("before-recovery-"),
  );
  if (entries.length === 0) return;
  // A master that was started between two tries has made new ones of the same names.
  const path = join(dataDir, asideName(clusterId));
  let aside = path;
  for (let i = 2; existsSync(aside); i++) aside = `${path}-${i}`;
  mkdirSync(aside, { mode: 0o700 });
  for (const entry of entries) renameSync(join(dataDir, entry), join(aside, entry));
  syncDirectory(aside);
  syncDirectory(dataDir);
}
