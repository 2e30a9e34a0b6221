/** A kube-apiserver asked over HTTPS: for what kubectl hides, and where its start would be most of the time. */
import { readFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { Agent, request } from "node:https";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import type { ApiServer } from "./control-plane.ts";

/** An object, a list or an event of a watch. */
// biome-ignore lint/suspicious/noExplicitAny: of any kind; who reads a field asserts what it is.
export type Json = any;

/** The apiserver's own time for a request, and a little. */
const TIMEOUT_MS = 70_000;
const TRIES = 10;

/** An answer that is no success. */
export class ApiError extends Error {
  override name = "ApiError";
  readonly status: number;
  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

/** Its methods reject with ApiError, or with what the connection says. */
export class Api {
  readonly server: ApiServer;
  readonly #agent: Agent;

  /** Of one that has been ready before: it makes its certificate as it starts. */
  constructor(server: ApiServer) {
    this.server = server;
    this.#agent = new Agent({
      keepAlive: true,
      ca: readFileSync(server.authority),
      servername: "kubernetes",
    });
  }

  async #open(method: string, path: string, body?: object): Promise<IncomingMessage> {
    const { url, token, name } = this.server;
    const type = method === "PATCH" ? "application/apply-patch+yaml" : "application/json";
    const headers = { authorization: `Bearer ${token}`, "content-type": type };
    const options = { method, headers, agent: this.#agent, signal: AbortSignal.timeout(TIMEOUT_MS) };
    const answer = await new Promise<IncomingMessage>((resolve, reject) => {
      request(url + path, options, resolve)
        .on("error", reject)
        .end(JSON.stringify(body));
    });
    const status = answer.statusCode!;
    if (status < 300) return answer;
    throw new ApiError(
      status,
      `${method} ${path} (${name}): ${status} ${(await text(answer)).slice(0, 400)}`,
    );
  }

  /** Asks once, and gives the text of the answer. A PATCH is a server-side apply. */
  async once(method: string, path: string, body?: object): Promise<string> {
    return text(await this.#open(method, path, body));
  }

  /** Asks again, as controllers do, while the server is busy or its store fails: storage-errors.ts tells of that. */
  async #insist(method: string, path: string, body?: object): Promise<Json> {
    for (let tries = 1; ; tries++) {
      try {
        return JSON.parse(await this.once(method, path, body));
      } catch (error) {
        const passes = error instanceof ApiError && (error.status === 429 || error.status >= 500);
        if (!passes || tries === TRIES) throw error;
      }
      await sleep(1_000);
    }
  }

  get(path: string): Promise<Json> {
    return this.#insist("GET", path);
  }

  /** Makes or changes an object of this collection. */
  apply(collection: string, object: Json, query = "fieldManager=lab&force=true"): Promise<Json> {
    return this.#insist("PATCH", `${collection}/${object.metadata.name}?${query}`, object);
  }

  /** Also where it is gone already. */
  async delete(path: string): Promise<void> {
    await this.#insist("DELETE", path).catch(unlessMissing);
  }

  /** Undefined where it is not there. */
  find(path: string): Promise<Json | undefined> {
    return this.get(path).catch(unlessMissing);
  }

  /** The pages of one list. */
  async *pages(collection: string, limit: number): AsyncGenerator<Json> {
    let token = "";
    do {
      const page = await this.get(`${collection}?limit=${limit}&continue=${token}`);
      yield page;
      token = page.metadata.continue ?? "";
    } while (token !== "");
  }

  /** The events of a watch, for a minute at most. */
  async *watch(collection: string, query: string): AsyncGenerator<Json> {
    const input = await this.#open("GET", `${collection}?watch=true&timeoutSeconds=60&${query}`);
    try {
      for await (const line of createInterface({ input }).on("error", () => {})) yield JSON.parse(line);
    } finally {
      input.destroy();
    }
  }

  /** The sum of a metric's series that have these labels, each written as `name="value"`. */
  async metric(name: string, ...labels: readonly string[]): Promise<number> {
    return (await this.once("GET", "/metrics"))
      .split("\n")
      .filter((line) => line.startsWith(`${name}{`) && labels.every((label) => line.includes(label)))
      .reduce((sum, line) => sum + Number(line.slice(line.lastIndexOf(" "))), 0);
  }
}

function unlessMissing(error: unknown): undefined {
  if (!(error instanceof ApiError && error.status === 404)) throw error;
}
