/** For tests that flip bits of LMDB's file: a cluster in which one master has its state on a real disk. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { FIRST_RULES } from "../node/genesis.ts";
import type { Logger } from "../node/logger.ts";
import { type OpenedState, openState } from "../node/member-state.ts";
import type { MemoryEngine } from "../storage/memory-engine.ts";
import { TestCluster } from "./testing/cluster.ts";

export const VICTIM = 2;
/** LMDB takes that of the system. */
export const PAGE_SIZE_BYTES: number = Number(execFileSync("getconf", ["PAGESIZE"], { encoding: "utf8" }));
/** Kinds of pages. */
export const BRANCH = 1;
export const LEAF = 2;

const quiet = () => {};
const logger: Logger = { debug: quiet, info: quiet, warn: quiet, error: quiet, component: () => logger };

export class MasterOnDisk {
  readonly cluster: TestCluster = new TestCluster(4, { checkpointInstances: 16 }, [], undefined, FIRST_RULES);
  protected readonly dataDir: string = mkdtempSync(join(tmpdir(), "kmmr-on-disk-"));
  protected state: OpenedState<void> | undefined;
  /** Whether its process would have ended since its last start. */
  protected hasFailed = false;

  constructor(context: TestContext) {
    context.after(async () => {
      await this.state?.close();
      rmSync(this.dataDir, { recursive: true, force: true });
    });
  }

  /** @param meanwhile is called while the file is closed */
  async restart(meanwhile: () => void = quiet, keepsIndex = false): Promise<void> {
    const node = this.cluster.nodes[VICTIM]!;
    this.cluster.kill(VICTIM);
    await this.state?.close(keepsIndex ? node.replica.store.keepIndex() : []);
    meanwhile();
    const onError = () => (this.hasFailed = true);
    this.state = await openState({ dataDir: this.dataDir, logger, onError }, (engine) => {
      this.hasFailed = false;
      node.engine = engine as unknown as MemoryEngine;
      this.cluster.start(VICTIM);
    });
  }
}
