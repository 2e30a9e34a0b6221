/** Stands between masters on the loopback, so that some can be cut off without root. Linux only. */
import { once } from "node:events";
import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { connect, createServer, type Server, type Socket } from "node:net";

/** Masters are named by their places. */
export class Links {
  readonly #servers: Server[] = [];
  /** Each with the master that it leads to. */
  readonly #sockets = new Map<Socket, number>();
  /** Each with its process. */
  readonly #cut = new Map<number, number>();

  /** Passes the port at which the others know a master on to that at which it listens. */
  async add(master: number, knownPort: number, hiddenPort: number): Promise<void> {
    const server = createServer({ noDelay: true }, (near) => {
      if (this.#isCut(near, master)) return void near.destroy();
      const far = connect({ host: "127.0.0.1", port: hiddenPort, noDelay: true });
      this.#sockets.set(near, master);
      const end = (): void => {
        this.#sockets.delete(near);
        near.destroy();
        far.destroy();
      };
      for (const socket of [near, far]) socket.on("error", end).on("close", end);
      near.pipe(far).pipe(near);
    });
    this.#servers.push(server);
    await once(server.listen(knownPort, "127.0.0.1"), "listening");
  }

  /** Ends all connections to and from a master, and takes no new ones until it is mended. */
  cut(master: number, pid: number): void {
    this.#cut.set(master, pid);
    for (const [socket, to] of this.#sockets) if (this.#isCut(socket, to)) socket.destroy();
  }

  mend(master: number): void {
    this.#cut.delete(master);
  }

  /** Forgets all masters. Their connections end with them. */
  clear(): void {
    for (const server of this.#servers.splice(0)) server.close();
    this.#cut.clear();
  }

  #isCut(socket: Socket, to: number): boolean {
    return this.#cut.has(to) || [...this.#cut.values()].some((pid) => comesFrom(socket, pid));
  }
}

/** All masters have one address, and what they say is encrypted: only the system knows whose a connection is. */
function comesFrom({ remotePort = 0, localPort = 0 }: Socket, pid: number): boolean {
  const ends = [remotePort, localPort].map((port) => `\\w+:${port.toString(16).padStart(4, "0")}`).join(" ");
  const inode = new RegExp(`${ends}(?: +\\S+){6} +(\\d+)`, "i").exec(
    readFileSync("/proc/net/tcp", "utf8"),
  )?.[1];
  const folder = `/proc/${pid}/fd`;
  const files = unlessGone(() => readdirSync(folder)) ?? [];
  return files.some((file) => unlessGone(() => readlinkSync(`${folder}/${file}`)) === `socket:[${inode}]`);
}

function unlessGone<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw error;
  }
}
