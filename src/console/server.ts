/**
 * A small web server for a page on the loopback: its files for everybody, its data for who has the token. Other sites that a
 * browser has open get neither: a token in a header is nothing that a browser adds by itself, and names that somebody else
 * made point here (DNS rebinding) are not ours.
 */
import { timingSafeEqual } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import type { IncomingMessage, ServerResponse } from "node:http";
import { extname, join } from "node:path";
import { splitTarget } from "../gateway/request-target.ts";
import { SmallListener } from "../gateway/small-listener.ts";

/** Browsers open six each. */
const CONNECTIONS_MAX = 64;
const BODY_SIZE_MAX_BYTES = 4096;

const TYPES: Readonly<Record<string, string>> = {
  ".html": "text/html; charset=utf-8",
  ".css": "text/css; charset=utf-8",
  ".js": "text/javascript; charset=utf-8",
  ".svg": "image/svg+xml",
};

const HEADERS: Readonly<Record<string, string>> = {
  // What keys, values and other masters say is text; were it ever taken for more, this runs none of it.
  "content-security-policy":
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  "x-content-type-options": "nosniff",
  "referrer-policy": "no-referrer",
  "cross-origin-opener-policy": "same-origin",
  "cross-origin-resource-policy": "same-origin",
  "cache-control": "no-store",
};

/** Answers a request whose sender has the token. */
export type PageHandler = (
  request: { readonly query: URLSearchParams; readonly body: string },
  response: ServerResponse,
) => void | Promise<void>;

/** Whether only this machine is meant, by whatever port it was reached: a tunnel has another one. */
function isOwnName(host: string | undefined): boolean {
  return /^(localhost|127(\.\d{1,3}){3}|\[::1\])(:\d{1,5})?$/i.test(host ?? "");
}

export function sendJson(response: ServerResponse, content: unknown, status = 200): void {
  response.writeHead(status, { "content-type": "application/json" });
  response.end(JSON.stringify(content));
}

export class PageServer {
  readonly #listener: SmallListener;
  readonly #token: Buffer;
  readonly #files: ReadonlyMap<string, { readonly type: string; readonly bytes: Buffer }>;
  readonly #handlers: Readonly<Record<string, PageHandler>>;

  /** Handlers by method and path: `GET /api/live`. All but the files of the page must begin with `/api/`. */
  constructor(token: string, handlers: Readonly<Record<string, PageHandler>>) {
    this.#token = Buffer.from(`Bearer ${token}`);
    this.#handlers = handlers;
    const folder = join(import.meta.dirname, "page");
    this.#files = new Map(
      readdirSync(folder)
        .filter((name) => extname(name) in TYPES)
        .map((name) => [
          name === "index.html" ? "/" : `/${name}`,
          { type: TYPES[extname(name)]!, bytes: readFileSync(join(folder, name)) },
        ]),
    );
    this.#listener = new SmallListener(CONNECTIONS_MAX, (request, response) => {
      this.#answer(request, response).catch((error: unknown) => {
        if (response.headersSent) response.destroy();
        else sendJson(response, { error: error instanceof Error ? error.message : String(error) }, 500);
      });
    });
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    for (const [name, value] of Object.entries(HEADERS)) response.setHeader(name, value);
    const { host, origin } = request.headers;
    if (!isOwnName(host) || (origin !== undefined && origin !== `http://${host}`)) {
      sendJson(response, { error: "this page is for localhost only" }, 403);
      return;
    }
    const { path, query } = splitTarget(request.url ?? "/");
    const file = this.#files.get(path);
    if (file !== undefined && (request.method === "GET" || request.method === "HEAD")) {
      response.writeHead(200, { "content-type": file.type });
      response.end(request.method === "HEAD" ? undefined : file.bytes);
      return;
    }
    if (!this.#hasToken(request)) {
      sendJson(response, { error: "the token is missing or wrong" }, 401);
      return;
    }
    const name = `${request.method} ${path}`;
    const handler = Object.hasOwn(this.#handlers, name) ? this.#handlers[name] : undefined;
    if (handler === undefined) {
      sendJson(response, { error: "there is nothing here" }, 404);
      return;
    }
    const body = await readBody(request);
    if (body === undefined) {
      response.setHeader("connection", "close");
      sendJson(response, { error: "the request is too large" }, 413);
    } else await handler({ query, body }, response);
  }

  #hasToken({ headers }: IncomingMessage): boolean {
    const given = Buffer.from(headers.authorization ?? "");
    return given.length === this.#token.length && timingSafeEqual(given, this.#token);
  }

  /** The answer goes on for as long as the page is open: no newcomer ends it. */
  keep(response: ServerResponse): void {
    if (response.socket !== null) this.#listener.keep(response.socket);
  }

  /** Rejects when the address cannot be listened on. Port 0 takes a free one, which is given back. */
  listen(address: { readonly host: string; readonly port: number }): Promise<number> {
    return this.#listener.listen(address);
  }

  close(): Promise<void> {
    return this.#listener.close();
  }
}

/** Undefined when it is too large. */
async function readBody(request: IncomingMessage): Promise<string | undefined> {
  const parts: Buffer[] = [];
  let sizeBytes = 0;
  // The connection stays, to be told what is wrong.
  for await (const part of request.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
    sizeBytes += part.length;
    if (sizeBytes > BODY_SIZE_MAX_BYTES) return undefined;
    parts.push(part);
  }
  return Buffer.concat(parts).toString();
}
