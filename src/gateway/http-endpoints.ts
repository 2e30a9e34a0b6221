/** etcd's plain HTTP paths on the client port: health, version and metrics. */
import type { Duplex } from "node:stream";
import type { Registry } from "prom-client";
import type { BackendErrorCode } from "../store/types.ts";
import { BACKEND_STATUS } from "./errors.ts";
import { splitTarget } from "./request-target.ts";
import { CLUSTER_VERSION, SERVER_VERSION, type ServiceContext, STORAGE_VERSION } from "./services/context.ts";

export interface HttpRequest {
  readonly method: string;
  /** Path and query. */
  readonly target: string;
  /** The stream or connection that waits for the answer: see `giveUp`. */
  readonly asker: object;
}

export interface HttpResponse {
  readonly status: number;
  readonly contentType: string;
  readonly body: string;
  /** Value of an Allow header, for 405. */
  readonly allow?: string;
}

/** The next page of metrics waits for so many times what the last one took: else a loop that asks would have most of the thread. */
const REST_TIMES = 9;
const REST_MAX_MS = 500;

/** Of a query. Thousands of short ones take many times the memory that is counted for them while a read waits. */
const PARAMETERS_MAX = 64;

const PLAIN = "text/plain; charset=utf-8";

const plain = (status: number, body: string): HttpResponse => ({ status, contentType: PLAIN, body });

/** Go's http.Error puts a line end behind every text. */
const failure = (status: number, text: string): HttpResponse => plain(status, `${text}\n`);

/** Finds out whether something holds: undefined if it does, else why not. */
type Check = (asker: object) => Promise<string | undefined>;

export class HttpEndpoints {
  readonly #context: ServiceContext;
  readonly #registry: Registry;
  /** Who waits for the read that is under way; undefined while none is. */
  #waiting: Map<object, ((reason: string | undefined) => void)[]> | undefined;
  readonly #sockets = new WeakSet<Duplex>();
  #page: Promise<HttpResponse> | undefined;
  #restsUntilMs = 0;
  readonly #livez: ReadonlyMap<string, Check>;
  readonly #readyz: ReadonlyMap<string, Check>;

  constructor(context: ServiceContext, registry: Registry) {
    this.#context = context;
    this.#registry = registry;
    const serializable: Check = (asker) => this.#checkRead(true, asker);
    // That the process answers is all: whoever asks ends it otherwise, and a restart brings back neither a quorum nor a
    // state that is on its way. The name is etcd's.
    this.#livez = new Map([["serializable_read", async () => undefined]]);
    this.#readyz = new Map<string, Check>([
      ["data_corruption", async () => this.#checkState()],
      ["serializable_read", serializable],
      ["linearizable_read", (asker) => this.#checkRead(false, asker)],
      // etcd's learners serve nobody. These do.
      ["non_learner", async () => undefined],
    ]);
  }

  /** Nothing is kept any more of what this one has asked, and what waits for a read is never answered. */
  giveUp(asker: object): void {
    this.#waiting?.delete(asker);
  }

  /** The asker of all requests on a connection with HTTP/1.1, which gives them up when it closes. */
  askerOn(socket: Duplex): object {
    // Not each response: of those that wait behind another none is told.
    if (!this.#sockets.has(socket)) this.#sockets.add(socket.once("close", () => this.giveUp(socket)));
    return socket;
  }

  /** Answers a request; never rejects. */
  async handle(request: HttpRequest): Promise<HttpResponse> {
    // As etcd: it is what HAProxy checks with by default.
    if (request.method === "OPTIONS") return plain(200, "");
    const { path, query } = splitTarget(request.target);
    if (query.size > PARAMETERS_MAX) return failure(414, "414 Request URI Too Long");
    const handler = this.#handler(path, query, request.asker);
    if (handler === undefined) return failure(404, "404 page not found");
    // Prometheus' handler takes every method.
    if (request.method !== "GET" && path !== "/metrics") {
      return { ...failure(405, "Method Not Allowed"), allow: "GET" };
    }
    try {
      return await handler();
    } catch (error) {
      return failure(500, error instanceof Error ? error.message : String(error));
    }
  }

  #handler(path: string, query: URLSearchParams, asker: object): (() => Promise<HttpResponse>) | undefined {
    if (path === "/health") return () => this.#health(query, asker);
    if (path === "/version") return async () => VERSION;
    if (path === "/metrics") return () => this.#metrics();
    for (const [root, checks] of [
      ["/livez", this.#livez],
      ["/readyz", this.#readyz],
    ] as const) {
      if (path === root) return () => this.#run(checks, query, query.getAll("exclude"), asker);
      const check = path.startsWith(`${root}/`) ? checks.get(path.slice(root.length + 1)) : undefined;
      if (check !== undefined)
        return () => this.#run(new Map([[path.slice(root.length + 1), check]]), query, [], asker);
    }
    return undefined;
  }

  async #run(
    checks: ReadonlyMap<string, Check>,
    query: URLSearchParams,
    excluded: readonly string[],
    asker: object,
  ): Promise<HttpResponse> {
    const names = [...checks.keys()].filter((name) => !excluded.includes(name));
    // Async: else a check that throws leaves the rejection of one before it to nobody, which ends the process.
    const reasons = await Promise.all(names.map(async (name) => checks.get(name)!(asker)));
    const lines = names.map((name, i) =>
      reasons[i] === undefined ? `[+]${name} ok\n` : `[-]${name} failed: ${reasons[i]}\n`,
    );
    if (reasons.some((reason) => reason !== undefined)) return failure(503, lines.join(""));
    return plain(200, `${query.has("verbose") ? lines.join("") : ""}ok\n`);
  }

  async #health(query: URLSearchParams, asker: object): Promise<HttpResponse> {
    const reason = await this.#healthReason(query, asker);
    const body = JSON.stringify({ health: reason === "" ? "true" : "false", reason });
    return reason === "" ? plain(200, body) : failure(503, body);
  }

  async #healthReason(query: URLSearchParams, asker: object): Promise<string> {
    const { backend } = this.#context;
    const serializable = query.get("serializable") === "true";
    if (backend.store.alarms().length > 0 && !query.getAll("exclude").includes("NOSPACE"))
      return "ALARM NOSPACE";
    if (!serializable && !backend.hasLeader()) return "RAFT NO LEADER";
    const error = await this.#checkRead(serializable, asker);
    return error === undefined ? "" : `RANGE ERROR:${error}`;
  }

  /** Why a read can not be served now. */
  #checkRead(serializable: boolean, asker: object): Promise<string | undefined> {
    const { backend } = this.#context;
    const reason = serializable ? backend.unavailable(true) : backend.unready();
    if (reason !== undefined) return Promise.resolve(BACKEND_STATUS[reason].message);
    if (serializable) return Promise.resolve(undefined);
    // One read for all who ask until it ends: a read cannot be taken back, and nobody is shown what it finds.
    return new Promise((resolve) => {
      const isFirst = this.#waiting === undefined;
      const waiting = (this.#waiting ??= new Map());
      if (!waiting.has(asker)) waiting.set(asker, []);
      waiting.get(asker)!.push(resolve);
      try {
        if (isFirst) backend.fence(this.#onRead);
      } catch (error) {
        // Else all who come would wait for a read that never began.
        this.#waiting = undefined;
        throw error;
      }
    });
  }

  readonly #onRead = (error: BackendErrorCode | undefined): void => {
    const answers = [...this.#waiting!.values()].flat();
    this.#waiting = undefined;
    for (const answer of answers) answer(error === undefined ? undefined : BACKEND_STATUS[error].message);
  };

  /** A process that found its state to differ from the quorum's does not answer until it is repaired. */
  #checkState(): string | undefined {
    const { errors } = this.#context.backend.status();
    return errors.find((error) => error.includes("CORRUPT"));
  }

  /** One page for all who ask until it is begun: making it takes milliseconds, asking nearly nothing. */
  #metrics(): Promise<HttpResponse> {
    this.#page ??= new Promise((resolve) => {
      const leftMs = this.#restsUntilMs - performance.now();
      if (leftMs > 0) setTimeout(resolve, leftMs);
      else setImmediate(resolve);
    }).then(async () => {
      this.#page = undefined;
      const begunMs = performance.now();
      const body = await this.#registry.metrics();
      const nowMs = performance.now();
      this.#restsUntilMs = nowMs + Math.min(REST_TIMES * (nowMs - begunMs), REST_MAX_MS);
      return { status: 200, contentType: this.#registry.contentType, body };
    });
    return this.#page;
  }
}

const VERSION: HttpResponse = {
  status: 200,
  contentType: "application/json",
  body: JSON.stringify({
    etcdserver: SERVER_VERSION,
    etcdcluster: CLUSTER_VERSION,
    storage: STORAGE_VERSION,
  }),
};
