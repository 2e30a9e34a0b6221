/**
 * Commands from other terminals to the supervisor of a running demo: one line of JSON each way over a local
 * socket that only this user can reach.
 */
import { chmodSync, mkdtempSync, rmSync } from "node:fs";
import { connect, createServer, type Server, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { z } from "zod";
import { CORRUPTIONS } from "../lies/corrupt.ts";
import { LIES } from "../lies/lies.ts";
import { CommandError } from "./exit-code.ts";

/** Socket paths longer than this do not fit the system's address (108 bytes, with the end mark). */
const MAX_SOCKET_PATH = 100;
const ANSWER_TIMEOUT_MS = 90_000;
const MAX_LINE = 64 * 1024;

/** What can be done to a master of a running demo. */
export interface DemoCommand {
  /** What it does, as the end of a sentence that begins with "to": `kill -9 a master`. */
  readonly about: string;
  /** Ways to do it, by name, each with a line on what the master then does; the demo chooses where none is named. */
  readonly ways?: Readonly<Record<string, { readonly about: string }>>;
  /** Whether it is for masters that run, or for those that do not; for all where it is left out. */
  readonly of?: "running" | "stopped";
}

/** All there is: the command line has a command for each, and whatever else shows a demo can offer the same. */
export const DEMO_COMMANDS = {
  kill: { about: "kill -9 one master", of: "running" },
  start: { about: "start a killed master again", of: "stopped" },
  lie: {
    about: "make masters lie, with their real keys, until they are killed or healed",
    ways: LIES,
    of: "running",
  },
  corrupt: { about: "change a master's database under it, on the disk", ways: CORRUPTIONS },
  flood: {
    about: "make a master flood the others with messages, until it is killed or healed",
    of: "running",
  },
  heal: { about: "bring a master back: honest, and with its state made anew" },
} as const satisfies Readonly<Record<string, DemoCommand>>;
export type DemoCommandName = keyof typeof DEMO_COMMANDS;

const requestSchema = z
  .object({
    command: z.enum(Object.keys(DEMO_COMMANDS) as DemoCommandName[]),
    master: z.string(),
    /** One of the command's ways. */
    how: z.string().optional(),
  })
  .refine(({ command, how }) => how === undefined || how in waysOf(command), {
    error: "no such way to do it",
  });
const answerSchema = z.object({ ok: z.boolean(), text: z.string(), pid: z.int().nullable() });

export type ControlRequest = z.infer<typeof requestSchema>;
/** `pid` is the master's process, null when it has none. */
export type ControlAnswer = z.infer<typeof answerSchema>;

/** The ways of a command; none where there is nothing to choose. */
export function waysOf(command: DemoCommandName): Readonly<Record<string, { readonly about: string }>> {
  return (DEMO_COMMANDS[command] as DemoCommand).ways ?? {};
}

/** Takes commands until closed. */
export class ControlServer {
  readonly path: string;
  readonly #ownFolder: string | undefined;
  readonly #server: Server;

  private constructor(path: string, ownFolder: string | undefined, server: Server) {
    this.path = path;
    this.#ownFolder = ownFolder;
    this.#server = server;
  }

  /** Listens on a socket in the folder, or in a folder of its own where that path is too long. */
  static async listen(
    folder: string,
    handle: (request: ControlRequest) => Promise<ControlAnswer>,
  ): Promise<ControlServer> {
    const wanted = join(folder, "control.sock");
    const fits = Buffer.byteLength(wanted) <= MAX_SOCKET_PATH;
    const path = fits ? wanted : join(mkdtempSync(join(tmpdir(), "kmmr-control-")), "control.sock");
    rmSync(path, { force: true });
    const server = createServer((socket) => {
      socket.on("error", () => socket.destroy());
      firstLine(socket, (line) => {
        void answerRequest(line, handle).then((text) => socket.end(`${JSON.stringify(text)}\n`));
      });
    });
    await new Promise<void>((resolve, reject) => {
      server.once("error", reject);
      server.listen(path, resolve);
    });
    chmodSync(path, 0o600);
    return new ControlServer(path, fits ? undefined : dirname(path), server);
  }

  /** Stops listening and removes the socket. */
  close(): void {
    this.#server.close();
    rmSync(this.path, { force: true });
    if (this.#ownFolder !== undefined) rmSync(this.#ownFolder, { recursive: true, force: true });
  }
}

/** Does what a line of JSON asks for, if that is a request at all. */
export async function answerRequest(
  line: string,
  handle: (request: ControlRequest) => Promise<ControlAnswer>,
): Promise<ControlAnswer> {
  try {
    return await handle(requestSchema.parse(JSON.parse(line)));
  } catch (error) {
    return { ok: false, text: error instanceof Error ? error.message : String(error), pid: null };
  }
}

/** Sends one command to a running demo. */
export function askDemo(path: string, request: ControlRequest): Promise<ControlAnswer> {
  return new Promise((resolve, reject) => {
    const socket = connect(path);
    const fail = (text: string) => {
      socket.destroy();
      reject(new CommandError(text));
    };
    socket.setTimeout(ANSWER_TIMEOUT_MS, () => fail("the demo did not answer"));
    socket.once("error", (error) => fail(`the demo cannot be reached: ${error.message}`));
    socket.once("connect", () => socket.write(`${JSON.stringify(request)}\n`));
    socket.once("close", () => fail("the demo ended"));
    firstLine(socket, (line) => {
      const checked = answerSchema.safeParse(JSON.parse(line));
      if (checked.success) resolve(checked.data);
      else fail("the demo's answer is not understood: is it of another version?");
      socket.destroy();
    });
  });
}

/** Calls back with the first whole line that comes; more than fits a command ends the connection. */
function firstLine(socket: Socket, take: (line: string) => void): void {
  let text = "";
  socket.setEncoding("utf8");
  const read = (chunk: string) => {
    text += chunk;
    const end = text.indexOf("\n");
    if (end < 0 && text.length <= MAX_LINE) return;
    socket.off("data", read);
    if (end < 0) socket.destroy();
    else take(text.slice(0, end));
  };
  socket.on("data", read);
}
