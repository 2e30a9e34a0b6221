/** Who has the connections of a port that is full. */
import assert from "node:assert/strict";
import { once } from "node:events";
import net from "node:net";
import test, { type TestContext } from "node:test";
import tls from "node:tls";
import { createAuthority, issueClientCertificate, issueServerCertificate } from "../node/pki.ts";
import { startGateway, until } from "./testing/fixture.ts";

const CONNECTIONS_MAX = 16;
const limits = { connectionsMax: CONNECTIONS_MAX };

interface Certificate {
  readonly cert: string;
  readonly key: string;
}

/** All of 127.0.0.0/8 is one place, so the door is told that 127.0.0.x is 10.0.0.x. */
function spreadOut(context: TestContext): void {
  const sockets = net.Socket.prototype as unknown as { _getpeername(): Partial<net.AddressInfo> };
  const original = sockets._getpeername;
  context.mock.method(sockets, "_getpeername", function (this: net.Socket) {
    const peer = original.call(this);
    return { ...peer, address: peer.address?.replace(/^127\./, "10.") };
  });
}

async function dial(context: TestContext, port: number, host: number): Promise<net.Socket> {
  const socket = net.connect({ port, host: "127.0.0.1", localAddress: `127.0.0.${host}` });
  context.after(() => socket.destroy());
  await once(socket, "connect");
  return socket.on("error", () => {});
}

function isServed(socket: net.Socket): Promise<boolean> {
  if (socket.destroyed) return Promise.resolve(false);
  socket.write("GET /version HTTP/1.1\r\nHost: x\r\n\r\n");
  return new Promise((resolve) =>
    socket.once("data", () => resolve(true)).once("close", () => resolve(false)),
  );
}

async function countServed(sockets: readonly net.Socket[]): Promise<number> {
  return (await Promise.all(sockets.map(isServed))).filter(Boolean).length;
}

/** So many connections, one after the other, each of which has asked once. */
async function open(count: number, connect: (i: number) => Promise<net.Socket>): Promise<net.Socket[]> {
  const sockets: net.Socket[] = [];
  for (let i = 0; i < count; i++) {
    sockets.push(await connect(i));
    await isServed(sockets[i]!);
  }
  return sockets;
}

async function startWithTls(context: TestContext, requireClientCert: boolean) {
  spreadOut(context);
  const authority = await createAuthority("test authority");
  const { cert, key } = await issueServerCertificate(authority, { commonName: "server", hosts: [] });
  const { port } = await startGateway(context, {
    tls: { cert, key, ca: authority.cert, requireClientCert },
    limits,
  });
  const greet = (socket: net.Socket, shown?: Certificate): net.Socket =>
    tls.connect({ socket, rejectUnauthorized: false, ...shown }).on("error", () => {});
  return {
    port,
    greet,
    issue: (commonName: string) => issueClientCertificate(authority, { commonName }),
    connect: async (host: number, shown?: Certificate) => greet(await dial(context, port, host), shown),
  };
}

test("without TLS: the address that has most makes room, and cannot take it back", async (context) => {
  spreadOut(context);
  const { port } = await startGateway(context, { limits });
  const greedy = await open(20, () => dial(context, port, 2));
  const honest = await open(3, () => dial(context, port, 3));
  const more = await open(20, () => dial(context, port, 2));
  assert.equal(await countServed(honest), 3);
  assert.equal(await countServed([...greedy, ...more]), CONNECTIONS_MAX - 3);
  assert.ok(await isServed(greedy[0]!), "who shares an address with a flood keeps what it had");
});

test("one certificate from many addresses is one client", async (context) => {
  const { issue, connect } = await startWithTls(context, true);
  const [stolen, apiserver] = [await issue("stolen"), await issue("apiserver")];
  const greedy = await open(20, (i) => connect(10 + i, stolen));
  const honest = await open(4, () => connect(2, apiserver));
  greedy.push(...(await open(20, (i) => connect(40 + i, stolen))));
  assert.equal(await countServed(honest), 4);
  assert.ok((await countServed(greedy)) <= CONNECTIONS_MAX - 4);
});

test("certificates that a client makes for itself make no more of it", async (context) => {
  const { connect } = await startWithTls(context, false);
  const own = await createAuthority("its own");
  const honest = await open(3, () => connect(2));
  await open(20, async (i) => connect(3, await issueClientCertificate(own, { commonName: `c${i}` })));
  honest.push(...(await open(1, () => connect(2))));
  assert.equal(await countServed(honest), 4);
});

test("a slow handshake outlasts a flood from elsewhere at a full port, which ends nobody", async (context) => {
  const { port, issue, greet, connect } = await startWithTls(context, true);
  const [busy, operator] = [await issue("busy"), await issue("operator")];
  const established = await open(20, () => connect(2, busy));
  const servedCount = await countServed(established);
  const slow = await dial(context, port, 3);
  const flood: net.Socket[] = [];
  for (let i = 0; i < 40; i++) flood.push((await dial(context, port, 4)).resume());
  await until(() => servedCount + 1 + flood.filter(({ destroyed }) => !destroyed).length <= CONNECTIONS_MAX);
  assert.equal(await countServed(established), servedCount);
  assert.ok(await isServed(greet(slow, operator)));
});

test("a connection with HTTP/1.1 counts in its client's memory while it asks nothing", async (context) => {
  const { port, gateway } = await startGateway(context);
  await open(1, () => dial(context, port, 1));
  const held = await gateway.registry.getSingleMetricAsString("kmmr_gateway_client_memory_bytes");
  assert.doesNotMatch(held, / 0$/);
});
