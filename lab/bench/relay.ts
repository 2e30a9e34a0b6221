/** Distance on the loopback interface. It needs no root, and no netem, which many kernels of virtual machines lack. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { Worker } from "node:worker_threads";
import { freePorts } from "../../src/cli/free-ports.ts";
import { median } from "./summary.ts";

const PINGS = 51;

/** Passes on TCP connections, and holds all bytes back for half a round trip each way. */
export class Relay {
  readonly #thread: Worker;

  constructor(roundTripMs: number) {
    this.#thread = new Worker(new URL("./relay-thread.ts", import.meta.url), { workerData: roundTripMs / 2 });
  }

  /** Listens on the one port for the other. One call at a time; rejects when the port is taken. */
  async add(fromPort: number, toPort: number): Promise<void> {
    this.#thread.postMessage([fromPort, toPort]);
    await once(this.#thread, "message");
  }

  /** What a round trip through it really takes. */
  async pingMs(): Promise<number> {
    const echo = createServer({ noDelay: true }, (caller) => caller.on("error", () => {}).pipe(caller));
    await once(echo.listen(0, "127.0.0.1"), "listening");
    const port = (await freePorts(1))[0]!;
    await this.add(port, (echo.address() as AddressInfo).port);
    const socket = connect({ host: "127.0.0.1", port, noDelay: true });
    const timesMs: number[] = [];
    while (timesMs.length < PINGS) {
      const sentMs = performance.now();
      socket.write("?");
      await once(socket, "data");
      timesMs.push(performance.now() - sentMs);
    }
    socket.destroy();
    echo.close();
    return median(timesMs);
  }

  /** Ends it with all its connections. */
  async close(): Promise<void> {
    await this.#thread.terminate();
  }
}
