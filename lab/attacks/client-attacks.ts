/**
 * What one client with a valid certificate, or a stranger without one, does to a master's client port. Each attack goes
 * on until its thread is ended (client-thread.ts): honest clients are not to wait for the attacker's own work.
 */
import { once } from "node:events";
import { type ClientHttp2Session, type ClientHttp2Stream, connect as connectHttp2 } from "node:http2";
import { connect, type Socket } from "node:net";
import type { Writable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { connect as connectTls } from "node:tls";
import { readTlsFiles } from "../../src/cli/tls-files.ts";
import { CallError, EtcdClient } from "../../src/client/etcd-client.ts";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { FrameType, Setting } from "../../src/grpc/http2/constants.ts";
import { encodeFrame } from "../../src/grpc/protobuf/message-type.ts";
import type { TlsFiles } from "../clusters/cluster.ts";
import { equallyHashed } from "./equal-hashes.ts";
import { openRaw, type RawConnection } from "./frames.ts";
import { cancelFrame, deleteOp, EVERYTHING, putOp, type TxnRequest, txnOf, watchFrame } from "./requests.ts";

/** The client port that is attacked. */
export interface Door {
  readonly url: string;
  readonly tls: TlsFiles | undefined;
}

export interface ClientAttack {
  readonly name: string;
  readonly what: string;
  /** Attacks for ever. */
  readonly run: (door: Door) => Promise<never>;
  /** Makes ready, before the calm time is measured. */
  readonly prepare?: (door: Door) => Promise<void>;
}

const ANSWER_TIMEOUT_MS = 30_000;
/** All keys, as one frame of a call. */
const LIST = encodeFrame(rpcs.range.request, EVERYTHING);

/** So many operations that it takes long to read, and too many to be done. */
const JSON_TXN = `{"success":[${Array(4_900).fill(`{"request_put":{"key":"${"A".repeat(360)}"}}`)}]}`;

/** In groups of 25 they are nearly as many operations as a client may have in one transaction. */
export const PUTS_MAX = 975;

type Run = ClientAttack["run"];

const client = (
  name: string,
  what: string,
  run: Run,
  more: Pick<ClientAttack, "prepare"> = {},
): ClientAttack => ({ name, what, run, ...more });

/** A client of the attacker. */
export function connected({ url, tls }: Door): EtcdClient {
  return new EtcdClient(url, readTlsFiles(tls ?? {}), ANSWER_TIMEOUT_MS);
}

/** Sends the request again and again; refusals are answers, too. */
export function repeated(make: () => TxnRequest, atOnce = 1): Run {
  return async (door) => {
    const request = make();
    for (;;) {
      const attacker = connected(door);
      try {
        await Promise.all(numbered(atOnce, () => attacker.call(rpcs.txn, request)));
      } catch (error) {
        if (!(error instanceof CallError)) throw error;
      }
      attacker.close();
      await sleep(100);
    }
  };
}

/** Keys for lists and deletes to work on. */
function filled(count: number, valueSizeBytes: number): (door: Door) => Promise<void> {
  return async (door) => {
    const writer = connected(door);
    const value = "x".repeat(valueSizeBytes);
    for (let at = 0; at < count; at += 100) {
      const ops = Array.from({ length: 100 }, (_, i) => putOp(`filled/${at + i}`, value));
      await writer.call(rpcs.txn, txnOf(ops));
    }
    writer.close();
  };
}

/** Keeps one hand-made connection busy, and opens another one whenever it is ended. */
function framed(use: (connection: RawConnection) => Promise<void>, reads = true): Run {
  return async ({ url, tls }) => {
    for (;;) {
      const connection = await openRaw(url, tls, reads).catch(() => undefined);
      if (connection !== undefined) {
        await use(connection);
        connection.close();
      }
      await sleep(100);
    }
  };
}

/** The same with Node's client, which heeds the windows that it is given. */
export function streaming(use: (session: ClientHttp2Session) => Promise<void>): Run {
  return async ({ url, tls }) => {
    for (;;) {
      const session = connectHttp2(url, { ...readTlsFiles(tls ?? {}) });
      session.on("error", () => {});
      await use(session);
      session.destroy();
      await sleep(100);
    }
  };
}

/** Sends this over HTTP/1.1 on so many connections, the last byte of all of them at the same moment. */
function posted(connections: number, path: string, header: string, body: string): Run {
  return async ({ url, tls }) => {
    const { hostname: host, port } = new URL(url);
    const request = Buffer.from(`POST ${path} HTTP/1.1\r\nHost: ${host}\r\n${header}\r\n\r\n${body}`);
    for (;;) {
      const to = { host, port: Number(port) };
      const sockets = numbered(connections, () => {
        const socket = tls === undefined ? connect(to) : connectTls({ ...to, ...readTlsFiles(tls) });
        return socket.on("error", () => {}).resume();
      });
      const sent = sockets.map((socket) => written(socket, request.subarray(0, -1)));
      await Promise.race([Promise.all(sent), sleep(5_000)]);
      for (const socket of sockets) socket.write(request.subarray(-1));
      await sleep(1_000);
      for (const socket of sockets) socket.destroy();
    }
  };
}

/** Begins a call whose answers are dropped. */
export function open(session: ClientHttp2Session, path: string): ClientHttp2Stream {
  const stream = session.request({ ":method": "POST", ":path": path, "content-type": "application/grpc" });
  return stream.on("error", () => {}).resume();
}

/** Resolves when the bytes are on their way, or never will be. */
export function written(stream: Writable, bytes: Buffer): Promise<void> {
  return new Promise((resolve) => {
    stream.write(bytes, () => resolve());
  });
}

const numbered = <T>(count: number, make: (i: number) => T): T[] =>
  Array.from({ length: count }, (_, i) => make(i));

export const CLIENT_ATTACKS: readonly ClientAttack[] = [
  client(
    "many-deletes",
    "one Txn of 120,000 deletes",
    repeated(() => txnOf(numbered(120_000, () => deleteOp("q")))),
  ),
  client(
    "puts-and-deletes",
    "one Txn of 1,950 deletes and 1,950 puts",
    repeated(() =>
      txnOf(
        [...numbered(1_950, (i) => deleteOp(`d${i}`)), ...numbered(1_950, (i) => putOp(`p${i}`, ""))],
        25,
      ),
    ),
  ),
  client(
    "many-puts",
    "transactions of as many puts as the door takes, several at a time",
    repeated(
      () =>
        txnOf(
          numbered(PUTS_MAX, (i) => putOp(`${i}`, "")),
          25,
        ),
      12,
    ),
  ),
  client(
    "range-deletes",
    "one Txn of 100 range deletes over 20,000 keys",
    repeated(() => txnOf(numbered(100, (i) => deleteOp(`filled/${i}`, "filled0")))),
    { prepare: filled(20_000, 10) },
  ),
  client(
    "value-compares",
    "transactions that compare 60 MB of values, several at a time",
    async (door) => {
      const compare = [{ target: 3, key: "filled/", range_end: "filled0", result: 3, value: "y" }];
      const attackers = numbered(4, async () => {
        for (;;) {
          const attacker = connected(door);
          try {
            for (;;) await attacker.call(rpcs.txn, { compare });
          } catch (error) {
            if (!(error instanceof CallError)) throw error;
          }
          attacker.close();
          await sleep(10);
        }
      });
      await Promise.all(attackers);
      throw new Error("they never end");
    },
    { prepare: filled(6_000, 10_000) },
  ),
  client(
    "many-keys-compacted",
    "a million small keys of few requests, one of them changed before each compaction",
    async (door) => {
      const attacker = connected(door);
      for (;;) {
        await attacker.call(rpcs.put, { key: "many/0/0", value: "" });
        const { header } = await attacker.call(rpcs.put, { key: "many/0/0", value: "" });
        await attacker.call(rpcs.compact, { revision: header?.revision ?? 0 });
        // A checkpoint comes after so many bytes.
        for (let i = 0; i < 16; i++)
          await attacker.call(rpcs.put, { key: "large", value: "x".repeat(1_400_000) });
      }
    },
    {
      prepare: async (door) => {
        const writer = connected(door);
        for (let at = 0; at * PUTS_MAX < 1_000_000; at++) {
          await writer.call(
            rpcs.txn,
            txnOf(
              numbered(PUTS_MAX, (i) => putOp(`many/${at}/${i}`, "")),
              25,
            ),
          );
        }
        writer.close();
      },
    },
  ),
  client(
    "settings",
    "SETTINGS frames that change the windows of all streams",
    framed(async (connection) => {
      for (let i = 0; i < 1_000; i++) connection.call(rpcs.watch.path);
      const entries = numbered(2_700, (i) => [Setting.initialWindowSize, 65_535 + (i % 2)] as const);
      while (connection.open) {
        connection.settings(entries);
        await connection.drained();
        await sleep(5);
      }
    }),
  ),
  client(
    "ranges-reset",
    "lists that are asked for and reset at once",
    framed(async (connection) => {
      while (connection.open) {
        for (let i = 0; i < 20; i++) {
          const stream = connection.call(rpcs.range.path);
          connection.message(stream, LIST);
          connection.reset(stream);
        }
        await connection.drained();
        await sleep(10);
      }
    }),
    { prepare: filled(20_000, 100) },
  ),
  client(
    "unread-answers",
    "lists of 20 MB that nobody reads",
    framed(async (connection) => {
      for (let i = 0; i < 20 && connection.open; i++)
        connection.message(connection.call(rpcs.range.path), LIST);
      await connection.closed();
    }, false),
    { prepare: filled(20_000, 1_000) },
  ),
  client(
    "unfinished-requests",
    "300 requests of 1 MB that never end",
    streaming(async (session) => {
      const large = encodeFrame(rpcs.put.request, { key: "large", value: "x".repeat(1_000_000) });
      for (let i = 0; i < 300 && !session.closed; i++) {
        open(session, rpcs.put.path).write(large.subarray(0, -1));
        await sleep(5);
      }
      if (!session.closed) await once(session, "close");
    }),
  ),
  client(
    "watches-cancelled",
    "20,000 watches that are made and cancelled",
    streaming(async (session) => {
      const stream = open(session, rpcs.watch.path);
      const count = 20_000;
      for (let made = 0; !stream.closed; made += count) {
        await written(stream, Buffer.concat(numbered(count, (i) => watchFrame(`w${i}`))));
        await written(stream, Buffer.concat(numbered(count, (i) => cancelFrame(made + i))));
        await sleep(100);
      }
    }),
  ),
  client(
    "watches-left",
    "a connection that ends with 300,000 watches",
    streaming(async (session) => {
      for (let i = 0; i < 5; i++) {
        const stream = open(session, rpcs.watch.path);
        await written(stream, Buffer.concat(numbered(60_000, (k) => watchFrame(`w${i}/${k}`))));
      }
      await sleep(500);
    }),
  ),
  client(
    "keep-alives",
    "150,000 keep-alives, each in a frame of its own",
    framed(async (connection) => {
      const stream = connection.call(rpcs.leaseKeepAlive.path);
      const message = encodeFrame(rpcs.leaseKeepAlive.request, {});
      for (let i = 0; i < 150_000 && connection.open; i++) {
        connection.frame(FrameType.data, 0, stream, message);
        if (i % 1_000 === 0) await connection.drained();
      }
      await sleep(2_000);
    }),
  ),
  client(
    "progress-requests",
    "questions after the progress of a stream with 60,000 watches",
    streaming(async (session) => {
      const stream = open(session, rpcs.watch.path);
      await written(stream, Buffer.concat(numbered(60_000, (i) => watchFrame(`w${i}`))));
      const question = encodeFrame(rpcs.watch.request, { progress_request: {} });
      const questions = Buffer.concat(numbered(2_000, () => question));
      while (!stream.closed) {
        await written(stream, questions);
        await sleep(100);
      }
    }),
  ),
  client(
    "lease-lists",
    "lists of 100,000 leases",
    async (door) => {
      const attacker = connected(door);
      for (;;) {
        await attacker.call(rpcs.leaseLeases, {});
        await sleep(50);
      }
    },
    {
      prepare: async (door) => {
        const granter = connected(door);
        for (let made = 0; made < 100_000; made += 2_000) {
          await Promise.all(numbered(2_000, () => granter.call(rpcs.leaseGrant, { TTL: 100_000 })));
        }
        granter.close();
      },
    },
  ),
  client("lease-hashes", "leases whose ids have the same hash", async (door) => {
    const attacker = connected(door);
    const ids = equallyHashed();
    const grants = numbered(500, async () => {
      for (;;) {
        await attacker
          .call(rpcs.leaseGrant, { ID: ids.next().value, TTL: 100_000 })
          .catch((error: unknown) => {
            if (!(error instanceof CallError)) throw error;
          });
      }
    });
    await Promise.all(grants);
    throw new Error("they never end");
  }),
  client(
    "json-pieces",
    "requests in JSON that come a byte at a time and never end",
    posted(20, "/v3/kv/put", "Transfer-Encoding: chunked", "1\r\n \r\n".repeat(1_000_000)),
  ),
  client(
    "json-at-once",
    "60 requests in JSON of 2 MB that are complete at the same moment",
    posted(60, "/v3/kv/txn", `Content-Length: ${JSON_TXN.length}`, JSON_TXN),
  ),
  client("silent-connections", "2,000 connections of a stranger that say nothing", async ({ url }) => {
    const { hostname: host, port } = new URL(url);
    const sockets = new Set<Socket>();
    for (;;) {
      for (let i = 0; i < 50 && sockets.size < 2_000; i++) {
        const socket = connect({ host, port: Number(port) });
        sockets.add(socket);
        socket.on("error", () => {}).on("close", () => sockets.delete(socket));
      }
      await sleep(20);
    }
  }),
];
