/** Finds clients that are there no more while their machine, or a proxy, keeps the connection open. */
import type { Socket } from "node:net";
import { FrameType } from "./constants.ts";
import type { FrameSender } from "./sender.ts";

export interface KeepAlive {
  /** A connection on which nothing came from one look to the next gets a ping. */
  readonly intervalMs: number;
  /** It is closed when nothing comes for so long after that. */
  readonly timeoutMs: number;
}

const PING = Buffer.alloc(8);

/** Looks after the connection until it closes: by the socket's own count, so that no request pays for it. */
export function keepAlive(socket: Socket, sender: FrameSender, { intervalMs, timeoutMs }: KeepAlive): void {
  let timer: NodeJS.Timeout;
  const expect = (withinMs: number, ifSilent: () => void): void => {
    const { bytesRead } = socket;
    const look = () => (socket.bytesRead === bytesRead ? ifSilent() : expect(intervalMs, ping));
    timer = setTimeout(look, withinMs).unref();
  };
  const ping = (): void => {
    sender.frame(FrameType.ping, 0, 0, PING);
    expect(timeoutMs, () => socket.destroy());
  };
  expect(intervalMs, ping);
  socket.once("close", () => clearTimeout(timer));
}
