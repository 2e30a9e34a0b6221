import assert from "node:assert/strict";
import { once } from "node:events";
import net from "node:net";
import test, { type TestContext } from "node:test";
import { Lane, Turns } from "../grpc/turns.ts";
import { Http1Socket } from "./http1-socket.ts";

/** Both ends of a connection. */
async function connect(context: TestContext): Promise<readonly [net.Socket, Http1Socket]> {
  const server = net.createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const client = net.connect((server.address() as net.AddressInfo).port, "127.0.0.1");
  const [accepted] = await once(server, "connection");
  context.after(() => {
    client.destroy();
    server.close();
  });
  return [client, new Http1Socket(accepted, new Turns(), new Lane())];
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
      // As long as clients have in a turn.
      for (const endMs = performance.now() + 5; performance.now() < endMs; );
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
    for (const endMs = performance.now() + 5; performance.now() < endMs; );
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

test("answers that have piled up go out between other work", async (context) => {
  const [client, socket] = await connect(context);
  client.resume();
  let [turn, left] = [0, 20];
  const turnsOfWrites = new Set<number>();
  const sent = (): void => {
    turnsOfWrites.add(turn);
    left--;
    for (const endMs = performance.now() + 5; performance.now() < endMs; );
  };
  for (let i = left; i > 0; i--) socket.write("answer", sent);
  for (; left > 0; turn++) await new Promise(setImmediate);
  assert.ok(turnsOfWrites.size >= 10, `${turnsOfWrites.size} turns`);
});
