/** A client as kube-apiserver is one: a connection and a watch for each resource, and lists. It costs little itself. */
import { setTimeout as sleep } from "node:timers/promises";
import { rpcs } from "../../../src/gateway/messages/etcd-api.ts";
import { encodeMessage } from "../../../src/grpc/protobuf/message-type.ts";
import { call, callHeaders, methodHeaders } from "../../bench/connect.ts";
import type { Http2Connection } from "../../bench/http2-connection.ts";
import { encodeWatchCreate, readRange, readWatch } from "../../bench/wire.ts";

/** Nothing is waited for longer. */
export const PATIENCE_MS = 12_000;
const PROGRESS = Buffer.from(encodeMessage(rpcs.watch.request, { progress_request: {} }));
const PROGRESS_EVERY_MS = 100;
const PAGE_KEYS = 500;

export const prefixOf = (resource: number): string => `/registry/r${resource}/`;
const endOf = (resource: number): string => `/registry/r${resource}0`;

export class Watch {
  /** By events or by progress. */
  revision = 0;
  events = 0;
  isOver = false;
  readonly #send: (message: Uint8Array) => void;
  #heard = (): void => {};

  constructor(connection: Http2Connection, resource: number, from: number) {
    const summary = { created: false, canceled: false, events: 0, eventsWithPrevious: 0, headerRevision: 0 };
    this.#send = connection.stream(methodHeaders.watch, {
      message: (bytes) => {
        readWatch(bytes, summary, (revision) => (this.revision = revision));
        this.events += summary.events;
        if (summary.canceled) this.isOver = true;
        else if (summary.events === 0 && !summary.created) this.revision = summary.headerRevision;
        this.#heard();
      },
      end: () => (this.isOver = true),
    });
    this.#send(encodeWatchCreate(Buffer.from(prefixOf(resource)), Buffer.from(endOf(resource)), from));
  }

  /** Milliseconds until it has come so far; Infinity if it does not. With `asks` as for a consistent list. */
  async reach(revision: number, asks: boolean): Promise<number> {
    const startMs = performance.now();
    const reached = new Promise<void>((resolve) => {
      this.#heard = () => this.revision >= revision && resolve();
    });
    while (this.revision < revision) {
      if (this.isOver || performance.now() - startMs > PATIENCE_MS) return Number.POSITIVE_INFINITY;
      if (asks) this.#send(PROGRESS);
      await Promise.race([reached, sleep(PROGRESS_EVERY_MS)]);
    }
    return performance.now() - startMs;
  }
}

/** Gives the revision of the list. */
export async function listInPages(connection: Http2Connection, resource: number): Promise<number> {
  const request = { key: prefixOf(resource), range_end: endOf(resource), limit: PAGE_KEYS, revision: 0 };
  for (;;) {
    const message = encodeMessage(rpcs.range.request, request);
    const { revision, kvs } = readRange(await call(connection, methodHeaders.range, message, PATIENCE_MS));
    request.revision ||= revision;
    if (kvs.length < PAGE_KEYS) return request.revision;
    request.key = `${Buffer.from(kvs.at(-1)!.key)}\0`;
  }
}

export async function listAsStream(connection: Http2Connection, resource: number): Promise<void> {
  const message = encodeMessage(rpcs.range.request, { key: prefixOf(resource), range_end: endOf(resource) });
  await call(connection, callHeaders(rpcs.rangeStream.path), message, PATIENCE_MS);
}
