/** The thread of relay.ts. Node's timers know whole milliseconds only, so it sleeps by itself. */
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { parentPort, workerData } from "node:worker_threads";

/** What comes while it sleeps is seen so much too late at most. */
const NAP_MS = 0.1;
/** A sleep takes about so much longer than was asked for. */
const SLACK_MS = 0.05;

const delayMs = workerData as number;
const never = new Int32Array(new SharedArrayBuffer(4));
/** What was read in the last `delayMs`, oldest first. */
const underWay: { readonly dueMs: number; readonly arrive: () => void }[] = [];

function delay(arrive: () => void): void {
  if (underWay.push({ dueMs: performance.now() + delayMs, arrive }) === 1) setImmediate(deliver);
}

function deliver(): void {
  const napMs = Math.min(NAP_MS, underWay[0]!.dueMs - performance.now()) - SLACK_MS;
  if (napMs > 0) Atomics.wait(never, 0, 0, napMs);
  while (underWay.length > 0 && underWay[0]!.dueMs <= performance.now()) underWay.shift()!.arrive();
  if (underWay.length > 0) setImmediate(deliver);
}

function forward(from: Socket, to: Socket): void {
  from.on("data", (chunk) =>
    delay(() => {
      if (to.writable && !to.write(chunk)) from.pause();
    }),
  );
  to.on("drain", () => from.resume());
  // It closes after an error, and the other side learns of that.
  from.on("error", () => {});
  from.on("close", () => delay(() => to.destroySoon()));
}

parentPort!.on("message", async ([fromPort, toPort]: [number, number]) => {
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ host: "127.0.0.1", port: toPort, noDelay: true });
    forward(near, far);
    forward(far, near);
  });
  await once(server.listen(fromPort, "127.0.0.1"), "listening");
  parentPort!.postMessage("listening");
});
