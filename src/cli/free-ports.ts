/** Ports of the loopback interface for masters on this machine, which have to find them free again after a restart. */
import { randomInt } from "node:crypto";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { createServer } from "node:net";

const HOST = "127.0.0.1";
/** Below those that the system hands out by itself, and below the node ports of Kubernetes. */
const PORTS = { from: 12_000, below: 30_000 } as const;
const TRIES_MAX = 1_000;

/** Whether a process could listen there a moment ago. */
export async function isFreePort(port: number): Promise<boolean> {
  const server = createServer().listen(port, HOST);
  try {
    await once(server, "listening");
  } catch {
    return false;
  }
  await once(server.close(), "close");
  return true;
}

/** Marks a port as taken while this process lives, by the UDP port of the same number. False where it is marked already. */
async function mark(port: number): Promise<boolean> {
  const socket = createSocket("udp4").unref().bind(port, HOST);
  try {
    await once(socket, "listening");
    return true;
  } catch {
    socket.close();
    return false;
  }
}

/** A free port that no other call gives out while this process lives, here or in another process. Throws where there is none. */
export async function freePort(): Promise<number> {
  for (let tries = 0; tries < TRIES_MAX; tries++) {
    const port = randomInt(PORTS.from, PORTS.below);
    // In this order: to try a port that is another's could keep that one from listening just then.
    if ((await mark(port)) && (await isFreePort(port))) return port;
  }
  throw new Error(`no port of ${HOST} from ${PORTS.from} to ${PORTS.below - 1} is free`);
}

/** So many of them. */
export function freePorts(count: number): Promise<number[]> {
  return Promise.all(Array.from({ length: count }, freePort));
}
