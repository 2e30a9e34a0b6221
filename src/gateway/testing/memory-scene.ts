/** A door in this process, so that what it counts for its clients can be held against the memory that it takes. */
import assert from "node:assert/strict";
import net from "node:net";
import type { TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import type { GatewayOptions } from "../gateway.ts";
import { startGateway } from "./fixture.ts";
import { ANY_PACKING, FrameCaller } from "./frame-caller.ts";

setFlagsFromString("--expose-gc");
const collect = runInNewContext("gc") as () => void;

export const TIMEOUT_MS = 30_000;

/** Of this process, without garbage. */
export function usedBytes(): number {
  // The second one waits until the buffers that the first one found are freed.
  collect();
  collect();
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}

/** It has the lease 7. All ends with the test. */
export async function startScene(context: TestContext, options: Partial<GatewayOptions> = {}) {
  const sockets: net.Socket[] = [];
  const leave = (): void => {
    for (const socket of sockets) socket.destroy();
  };
  context.after(leave);
  const { port, backend, gateway } = await startGateway(context, {
    ...options,
    limits: { ...ANY_PACKING, ...options.limits },
  });
  backend.execute({ type: "leaseGrant", id: 7n, ttlSeconds: 1_000 });
  const metric = async (name: string): Promise<number> =>
    Number(/ (\d+)$/.exec(await gateway.registry.getSingleMetricAsString(name))![1]);
  const reaches = async (name: string, value: number): Promise<void> => {
    const endMs = performance.now() + TIMEOUT_MS;
    while ((await metric(name)) !== value && performance.now() < endMs) await sleep(5);
    assert.equal(await metric(name), value, name);
  };
  const scene = {
    backend,
    leave,
    beforeBytes: usedBytes(),
    countedBytes: () => metric("kmmr_gateway_client_memory_bytes"),
    /** Until what is counted stands still. */
    async settles(): Promise<void> {
      for (let had = -1; had !== (await scene.countedBytes()); await sleep(300))
        had = await scene.countedBytes();
    },
    nothingCounts: () => reaches("kmmr_gateway_client_memory_bytes", 0),
    watchers: (count: number) => reaches("etcd_debugging_mvcc_watcher_total", count),
    caller(windowBytes?: number): FrameCaller {
      const caller = new FrameCaller(port, windowBytes);
      sockets.push(caller.raw.socket);
      return caller;
    },
    socket(): net.Socket {
      sockets.push(net.connect(port, "127.0.0.1").on("error", () => {}));
      return sockets.at(-1)!;
    },
    put(key: string, sizeBytes: number): void {
      const put = { key, value: new Uint8Array(sizeBytes), lease: 0n };
      backend.execute({
        type: "put",
        put: { ...put, prevKv: false, ignoreValue: false, ignoreLease: false },
      });
    },
    /** So many times on one connection. */
    async repeat(
      count: number,
      act: (caller: FrameCaller) => unknown,
      windowBytes?: number,
    ): Promise<FrameCaller> {
      const caller = scene.caller(windowBytes);
      for (let i = 0; i < count; i++) await act(caller);
      await caller.read();
      return caller;
    },
  };
  return scene;
}

export type Scene = Awaited<ReturnType<typeof startScene>>;
