import assert from "node:assert/strict";
import { once } from "node:events";
import net from "node:net";
import test, { type TestContext } from "node:test";
import { Lane, Turns } from "../grpc/turns.ts";
import { Http1Socket } from "./http1-socket.ts";
import { until } from "./testing/fixture.ts";

/** As long as clients have in a turn. */
function burn(): void {
  for (const endMs = performance.now() + 5; performance.now() < endMs;);
}

/** Both ends of a connection. */
async function connect(
  context: TestContext,
  turns = new Turns(),
): Promise<readonly [net.Socket, Http1Socket]> {
  const server = net.createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const client = net.connect((server.address() as net.AddressInfo).port, "127.0.0.1");
  const [accepted] = await once(server, "connection");
  context.after(() => {
    client.destroy();
    server.close();
  });
  return [client, new Http1Socket(accepted, turns, new Lane())];
}

for (const cheapCount of [0, 1])
  test(`what comes at once and takes long is handed over between other work, after ${cheapCount} cheap pieces`, async (context) => {
    const [client, socket] = await connect(context);
    const sent = Buffer.from(Array.from({ length: 20_000 }, (_, i) => i % 251));
    const got: Buffer[] = [];
    let turn = 0;
    const turnsOfPieces = new Set<number>();
    socket.on("data", (piece: Buffer) => {
      got.push(piece);
      turnsOfPieces.add(turn);
      if (got.length <= cheapCount) return;
      burn();
    });
    client.write(sent);
    const isComplete = (): boolean => got.reduce((sum, piece) => sum + piece.length, 0) === sent.length;
    for (; !isComplete(); turn++) await new Promise((resolve) => setImmediate(resolve));
    client.end();
    await once(socket, "end");
    assert.deepEqual(Buffer.concat(got), sent);
    assert.ok(turnsOfPieces.size >= 18, `${turnsOfPieces.size} turns for ${got.length} pieces`);
  });

test("what is written arrives whole, and the end of one side is that of the other", async (context) => {
  const [client, socket] = await connect(context);
  let text = "";
  client.on("data", (part: Buffer) => (text += part.toString()));
  socket.resume();
  socket.cork();
  for (let i = 0; i < 1000; i++) socket.write(`${i} `);
  socket.uncork();
  socket.end("end");
  await once(client, "close");
  assert.equal(text, `${Array.from({ length: 1000 }, (_, i) => `${i} `).join("")}end`);
  if (!socket.destroyed) await once(socket, "close");
});

test("a connection that ends with work left ends quietly", async (context) => {
  const [client, socket] = await connect(context);
  socket.on("data", () => {
    burn();
  });
  client.end(Buffer.alloc(20_000));
  await once(socket, "close");
});

test("an error that the server no longer listens for ends the connection, and nothing else", async () => {
  const connection = new net.Socket();
  const socket = new Http1Socket(connection, new Turns(), new Lane());
  await new Promise((resolve) => socket.once("close", resolve).destroy(new Error("write EPIPE")));
  assert.ok(connection.destroyed);
});

test("what the server throws for a piece is told, and ends that connection", async () => {
  const connection = new net.Socket();
  const faults: unknown[] = [];
  const socket = new Http1Socket(connection, new Turns(), new Lane(), (error) => faults.push(error));
  socket.on("data", () => assert.fail("of our own"));
  await new Promise(setImmediate);
  connection.push("GET");
  await once(socket, "close");
  assert.match(String(faults), /of our own/);
});

test("answers that have piled up on many connections go out between other work", async (context) => {
  const turns = new Turns();
  const sockets: Http1Socket[] = [];
  while (sockets.length < 20) sockets.push((await connect(context, turns))[1]);
  let [turn, left] = [0, sockets.length];
  const turnsOfWrites = new Set<number>();
  for (const socket of sockets) {
    socket.write("first");
    socket.write("second", () => {
      turnsOfWrites.add(turn);
      left--;
      burn();
    });
  }
  for (; left > 0; turn++) await new Promise(setImmediate);
  assert.ok(turnsOfWrites.size >= 8, `${turnsOfWrites.size} turns`);
});

test("beside a busy client all answers that wait go out in one turn", async (context) => {
  const turns = new Turns();
  const [client, socket] = await connect(context, turns);
  client.resume();
  let [turn, left] = [0, 1000];
  turns.add(new Lane(), () => {
    burn();
    return left > 0;
  });
  await new Promise(setImmediate);
  for (let i = left; i > 0; i--) socket.write("answer", () => left--);
  for (; left > 0 && turn < 100; turn++) await new Promise(setImmediate);
  const leftOver = left;
  left = 0;
  assert.equal(leftOver, 0);
});

test("a connection that is closed leaves nothing in its lane, and gives up its answers before all else", async (context) => {
  const turns = new Turns();
  const [client, socket] = await connect(context, turns);
  // Its client has so many others that its turn never comes.
  const waiting = context.mock.method(turns, "run", () => {}).mock;
  const givenUp: unknown[] = [];
  for (let i = 0; i < 3; i++) socket.write("answer", (error) => givenUp.push(error));
  socket.inTurn(() => {});
  socket.resume();
  client.write("request");
  await until(() => waiting.callCount() === 3);
  socket.destroy();
  assert.ok(waiting.calls.every(({ arguments: [, step] }) => step!.isCancelled));
  await until(() => givenUp.length === 3);
});
