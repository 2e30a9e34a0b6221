/** Real handshakes, of which the client's bytes go through the screen one by one. */
import assert from "node:assert/strict";
import { Duplex, duplexPair } from "node:stream";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { connect, createSecureContext, type SecureContextOptions, TLSSocket } from "node:tls";
import { withOwnCurve } from "./costly-chain.fixture.ts";
import { makeLinkCredentials } from "./credentials.fixture.ts";
import { HandshakeScreen } from "./handshake-screen.ts";
import type { LinkCredentials } from "./tls.ts";

const own = await makeLinkCredentials();
const HANDSHAKE = 22;

/** Gives the objection, or what the server has read behind the handshake. `alter` has each write of the client. */
async function outcomeOf(
  credentials: LinkCredentials,
  settings: SecureContextOptions,
  alter = (bytes: Buffer) => bytes,
): Promise<string> {
  const [clientSide, wire] = duplexPair();
  const serverSide = new Duplex({
    read() {},
    write: (bytes, _, done) => void wire.write(bytes, () => done()),
  });
  const secureContext = createSecureContext({ ...own, ...settings });
  const server = new TLSSocket(serverSide, {
    isServer: true,
    secureContext,
    requestCert: true,
    rejectUnauthorized: false,
  });
  const screen = new HandshakeScreen(server, true);
  const client = connect({ ...credentials, ...settings, socket: clientSide, rejectUnauthorized: false });
  for (const socket of [client, server]) socket.on("error", () => {});
  const { _handle: handle } = server as unknown as { _handle: { receive(bytes: Buffer): void } };
  await nextTurn();
  const outcome = await new Promise<string>((resolve) => {
    server.once("data", (data) => resolve(String(data)));
    client.write("hello");
    wire.on("data", (bytes: Buffer) => {
      for (const byte of alter(bytes)) {
        const objection = screen.pass(Buffer.of(byte), (record) => handle.receive(record));
        if (objection !== undefined) return resolve(objection);
      }
    });
  });
  client.destroy();
  server.destroy();
  return outcome;
}

const SETTINGS: readonly SecureContextOptions[] = [
  { maxVersion: "TLSv1.2" },
  ...["AES_128_GCM_SHA256", "AES_256_GCM_SHA384", "CHACHA20_POLY1305_SHA256", "AES_128_CCM_SHA256"].map(
    (name) => ({
      ciphers: `TLS_${name}`,
    }),
  ),
  { ciphers: "TLS_AES_128_CCM_8_SHA256:DEFAULT:@SECLEVEL=0" },
];

for (const settings of SETTINGS) {
  test(`${Object.values(settings)}: an honest client is heard, and a key that spells out its curve is seen`, async () => {
    assert.equal(await outcomeOf(own, settings), "hello");
    assert.match(await outcomeOf(withOwnCurve(own), settings), /spells out its curve/);
  });
}

test("it is seen where each byte has a record of its own", async () => {
  const cut = (bytes: Buffer): Buffer => {
    const records: Buffer[] = [];
    for (let at = 0; at < bytes.length; at += 5 + bytes.readUInt16BE(at + 3)) {
      const record = bytes.subarray(at, at + 5 + bytes.readUInt16BE(at + 3));
      // The first one is the hello, which OpenSSL wants in larger pieces.
      if (record[0] !== HANDSHAKE || record[5] === 1) records.push(record);
      else for (const byte of record.subarray(5)) records.push(Buffer.of(HANDSHAKE, 3, 3, 0, 1, byte));
    }
    return Buffer.concat(records);
  };
  assert.match(await outcomeOf(withOwnCurve(own), { maxVersion: "TLSv1.2" }, cut), /spells out its curve/);
});

test("what cannot be looked into is not passed on: a hello of SSL 2, and a record under another key", async () => {
  const before = (first: Buffer) => (bytes: Buffer) => Buffer.concat([first, bytes]);
  const after = (last: Buffer) => (bytes: Buffer) => Buffer.concat([bytes, last]);
  const sealed = Buffer.concat([Buffer.of(23, 3, 3, 0, 20), Buffer.alloc(20)]);
  for (const alter of [before(Buffer.of(0x80, 0x2e, 1, 3, 3)), after(sealed)])
    assert.match(await outcomeOf(own, {}, alter), /none of TLS/);
});

test("of named curves those of Go pass, and binary ones do not", async () => {
  for (const curve of ["P-224", "P-256", "P-384", "P-521"])
    assert.equal(await outcomeOf(withOwnCurve(own, curve, "named"), { maxVersion: "TLSv1.2" }), "hello");
  assert.match(await outcomeOf(withOwnCurve(own, "sect571r1", "named"), {}), /has a rare one/);
});

test("what has passed is not looked through again with each further record", (context) => {
  const keys = Buffer.from("2a8648ce3d020106052b81040023".repeat(100), "hex");
  const head = Buffer.of(HANDSHAKE, 3, 1, keys.length >> 8, keys.length & 255);
  const comparesWith = (moreRecords: number): number => {
    const compares = context.mock.method(Buffer.prototype, "equals");
    const more = Buffer.from("160301000100".repeat(moreRecords), "hex");
    const screen = new HandshakeScreen(new TLSSocket(duplexPair()[0], { isServer: true }), true);
    assert.equal(
      screen.pass(Buffer.concat([head, keys, more]), () => {}),
      undefined,
    );
    compares.mock.restore();
    return compares.mock.callCount();
  };
  assert.ok(comparesWith(100) < 1.2 * comparesWith(0));
});

test("a hundred URIs pass and no more, however they are cut into records, or into pieces of a string", () => {
  for (const [sizeBytes, uri] of [
    [1, "a://b"],
    [2, "a://b"],
    [5, "a://b"],
    [200, "a://b"],
    [200, "a:\x04\x03//b"],
  ] as const) {
    const objectionTo = (count: number) => {
      const text = Buffer.from(uri.repeat(count));
      const records = Array.from({ length: Math.ceil(text.length / sizeBytes) }, (_, i) => {
        const part = text.subarray(i * sizeBytes, (i + 1) * sizeBytes);
        return Buffer.concat([Buffer.of(HANDSHAKE, 3, 3, 0, part.length), part]);
      });
      const screen = new HandshakeScreen(new TLSSocket(duplexPair()[0], { isServer: true }), true);
      return screen.pass(Buffer.concat(records), () => {});
    };
    assert.deepEqual(
      [objectionTo(100), objectionTo(101)],
      [undefined, "its certificates name too many URIs"],
    );
  }
});
