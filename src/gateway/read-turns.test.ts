/** What is read from clients in one turn of the event loop is bounded, and everybody is read in the end. */
import assert from "node:assert/strict";
import { once } from "node:events";
import type net from "node:net";
import { PassThrough } from "node:stream";
import { type TestContext, test } from "node:test";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { createServer, type TLSSocket } from "node:tls";
import { dialByHand, type HandMadeTls } from "../transport/key-updates.fixture.ts";
import { wireOf } from "../transport/wire.ts";
import { NoisyClients } from "./noisy-clients.ts";
import { CLIENT_TURN_MS, PIECE_MS, ReadTurns, TURN_MS } from "./read-turns.ts";
import { createCertificates } from "./testing/certificates.ts";
import { startGateway, until as untilWithin } from "./testing/fixture.ts";

const { serverCert: cert, serverKey: key } = await createCertificates();
const dial = (port: number) => dialByHand(port, { ciphers: "TLS_AES_128_GCM_SHA256" });
/** Of one connection at a time: one read brings them all. */
const RECORDS = 300;
/** However quick the machine, with what the connections of these tests add. */
const CLIENT_PIECES_MAX = (CLIENT_TURN_MS + 1) / PIECE_MS.min;
const PIECES_MAX = (TURN_MS + 1) / PIECE_MS.min;

/** Pauses grow with the time that reading takes, and so on a busy machine. */
const until = (condition: () => boolean) => untilWithin(condition, 60_000);

/** So many short records, in one write. */
function drip(client: HandMadeTls, records: number, sizeBytes = 40): void {
  client.socket.write(
    Buffer.concat(Array.from({ length: records }, () => client.seal(new Uint8Array(sizeBytes)))),
  );
}

/** Counts the pieces that these sockets bring: of each, and the most in one turn. */
function countPieces(sockets: readonly net.Socket[]): { readonly ofEach: number[]; most: number } {
  const counted = { ofEach: sockets.map(() => 0), most: 0 };
  let inTurn = 0;
  sockets.forEach((socket, at) => {
    socket.on("data", () => {
      if (inTurn++ === 0) setImmediate(() => (inTurn = 0));
      counted.most = Math.max(counted.most, inTurn);
      counted.ofEach[at]!++;
    });
  });
  return counted;
}

/** A connection for each name, with both of its ends; the server's are read in turns, unless they have none. */
async function connect(
  context: TestContext,
  names: readonly (string | undefined)[],
): Promise<{ clients: HandMadeTls[]; sockets: TLSSocket[] }> {
  const byPort = new Map<number, TLSSocket>();
  const server = createServer({ cert, key }, (socket) => byPort.set(socket.remotePort!, socket));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const clients = await Promise.all(names.map(() => dial((server.address() as net.AddressInfo).port)));
  await until(() => byPort.size === names.length);
  const sockets = clients.map(({ socket }) => byPort.get(socket.localPort!)!);
  const turns = new ReadTurns();
  names.forEach((name, at) => {
    sockets[at]!.on("error", () => {});
    if (name !== undefined) turns.watch(sockets[at]!, name);
  });
  context.after(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return { clients, sockets };
}

test("tiny records on many connections to the door are read in several turns", async (context) => {
  const { mock } = context.mock.method(NoisyClients.prototype, "admit");
  const { port } = await startGateway(context, { tls: { cert, key, requireClientCert: false } });
  const clients = await Promise.all(Array.from({ length: 30 }, () => dial(port)));
  await until(() => mock.callCount() === clients.length);
  const counted = countPieces(mock.calls.map((call) => call.arguments[0] as TLSSocket));
  // Settings, and the head of a long frame that says nothing.
  const frames = Buffer.from("000000040000000000004000ee0000000000", "hex");
  for (const client of clients) {
    client.sendData(Buffer.concat([Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"), frames]));
    drip(client, RECORDS, 1);
  }
  await until(() => counted.ofEach.every((pieces) => pieces === RECORDS + 1));
  for (const { socket } of clients) socket.destroy();
  assert.ok(counted.most <= CLIENT_PIECES_MAX + RECORDS + 1, `${counted.most} in one turn`);
});

test("so are those of many clients, and one that brings little does not wait for them all", async (context) => {
  const floods = Array.from({ length: 60 }, (_, at) => `flood ${at}`);
  const { clients, sockets } = await connect(context, [...floods, "light"]);
  const counted = countPieces(sockets);
  const isFlooding = () => counted.ofEach.at(-1) === 0;
  // Who was read has more in the next turn.
  floods.forEach((_, at) => {
    sockets[at]!.on("data", () => {
      if (counted.ofEach[at]! % RECORDS === 0)
        setImmediate(() => isFlooding() && drip(clients[at]!, RECORDS));
    });
    drip(clients[at]!, RECORDS);
  });
  drip(clients.at(-1)!, 1);
  await once(sockets.at(-1)!, "data");
  const before = counted.ofEach.reduce((sum, pieces) => sum + pieces);
  assert.ok(counted.most <= PIECES_MAX + RECORDS, `${counted.most} in one turn`);
  assert.ok(before <= 2 * floods.length * RECORDS, `${before} came first`);
});

test("a client's connections that always have more do not keep its others unread", async (context) => {
  const { clients, sockets } = await connect(context, new Array(12).fill("one"));
  const counted = countPieces(sockets);
  let isFlooding = true;
  sockets.forEach((socket, at) => {
    socket.on("data", () => {
      // Not within the read, which would go on with it.
      if (counted.ofEach[at]! % RECORDS === 0) setImmediate(() => isFlooding && drip(clients[at]!, RECORDS));
    });
    drip(clients[at]!, RECORDS);
  });
  await until(() => Math.max(...counted.ofEach) >= 8 * RECORDS);
  isFlooding = false;
  assert.ok(Math.min(...counted.ofEach) >= 4 * RECORDS, String(counted.ofEach));
});

test("the end of a pause does not start a connection that is full", async (context) => {
  const { clients, sockets } = await connect(context, ["one", "one"]);
  const full = sockets[0]!.pause();
  for (let i = 0; i < 64; i++) clients[0]!.sendData(Buffer.alloc(16_000));
  await until(() => full.readableLength >= full.readableHighWaterMark);
  await sleep(50);
  const wire = wireOf(full)!;
  const sizeBytes = wire.bytesRead;
  const counted = countPieces([sockets[1]!]);
  for (let round = 1; round <= 3; round++) {
    drip(clients[1]!, 2 * CLIENT_PIECES_MAX);
    await until(() => counted.ofEach[0] === round * 2 * CLIENT_PIECES_MAX);
  }
  assert.equal(wire.bytesRead, sizeBytes);
  full.resume();
  await until(() => full.bytesRead === 64 * 16_000);
});

test("who sends single bytes in a row pauses for longer than they took, and who sends requests does not", async (context) => {
  const pausesMs = async (sizeBytes: number): Promise<number[]> => {
    const { clients, sockets } = await connect(context, ["one"]);
    const counted = countPieces(sockets);
    const { mock } = context.mock.method(globalThis, "setTimeout");
    let nowMs = performance.now();
    const clock = context.mock.method(performance, "now", () => (nowMs += 0.02));
    drip(clients[0]!, 1_000, sizeBytes);
    while (counted.ofEach[0]! < 1_000) await nextTurn();
    await nextTurn();
    clock.mock.restore();
    mock.restore();
    return mock.calls.map((call) => call.arguments[1] as number);
  };
  assert.ok(Math.max(...(await pausesMs(1))) >= 100);
  assert.ok(Math.max(...(await pausesMs(40))) <= 10);
});

test("a connection that comes while its client is stopped is not read before the others", async (context) => {
  const { clients, sockets } = await connect(context, new Array(20).fill(undefined));
  const counted = countPieces(sockets);
  const turns = new ReadTurns();
  // As handshakes end: just before the sockets are looked at.
  await sleep(1);
  for (const client of clients) drip(client, RECORDS);
  const first = new PassThrough().resume() as unknown as net.Socket;
  turns.watch(first, "one");
  for (let i = 0; i < CLIENT_PIECES_MAX; i++) first.push(Buffer.alloc(40));
  for (const socket of sockets) turns.watch(socket, "one");
  await until(() => counted.ofEach.every((pieces) => pieces === RECORDS));
  assert.ok(counted.most <= CLIENT_PIECES_MAX + RECORDS, `${counted.most} in one turn`);
});
