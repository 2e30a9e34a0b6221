/** TLS 1.3 as Node does not speak it: records made by hand, on a connection that Node has made the handshake of. */
import { createCipheriv } from "node:crypto";
import { connect as connectPlain, createServer, type Server, type Socket } from "node:net";
import { connect, createServer as createTlsServer, type SecureContextOptions } from "node:tls";
import { expandLabel } from "./handshake-screen.ts";

const DATA = 23;
const HANDSHAKE = 22;
/** RFC 8446, 4.6.3; no answer is asked for. */
const KEY_UPDATE = Uint8Array.of(24, 0, 0, 1, 0);
/** RFC 8446, 4.6.1: good for a second, without a nonce, of one byte. */
const TICKET = Uint8Array.of(4, 0, 0, 14, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0);
/** Session tickets that a server of Node's sends after its handshake. */
const TICKETS = 2;

/** One end of such a connection. */
export class HandMadeTls {
  readonly socket: Socket;
  #secret: Buffer;
  #sequence: number;
  /** Of the secret, once they were needed. */
  #keys: { readonly key: Buffer; readonly iv: Buffer } | undefined;

  /** `sequence` counts the records sent with this secret so far. The cipher is AES-128-GCM. */
  constructor(socket: Socket, secret: Buffer, sequence: number) {
    this.socket = socket;
    this.#secret = secret;
    this.#sequence = sequence;
  }

  sendData(content: Uint8Array): void {
    this.socket.write(this.seal(content));
  }

  /** The next record of data, which the caller has to send. */
  seal(content: Uint8Array): Buffer {
    return this.#record(DATA, content);
  }

  /** Sends key updates in one write. */
  sendKeyUpdates(count: number): void {
    const records: Buffer[] = [];
    for (let i = 0; i < count; i++) {
      records.push(this.#record(HANDSHAKE, KEY_UPDATE));
      this.#secret = expandLabel("sha256", this.#secret, "traffic upd", 32);
      this.#keys = undefined;
      this.#sequence = 0;
    }
    this.socket.write(Buffer.concat(records));
  }

  /** Sends session tickets in one record, as a server may. */
  sendTickets(count: number): void {
    this.socket.write(this.#record(HANDSHAKE, Buffer.concat(new Array(count).fill(TICKET))));
  }

  #record(type: number, content: Uint8Array): Buffer {
    const sizeBytes = content.length + 17;
    const header = Uint8Array.of(DATA, 3, 3, sizeBytes >> 8, sizeBytes & 255);
    this.#keys ??= {
      key: expandLabel("sha256", this.#secret, "key", 16),
      iv: expandLabel("sha256", this.#secret, "iv", 12),
    };
    const nonce = Buffer.from(this.#keys.iv);
    nonce.writeUInt32BE((nonce.readUInt32BE(8) ^ this.#sequence++) >>> 0, 8);
    const cipher = createCipheriv("aes-128-gcm", this.#keys.key, nonce);
    cipher.setAAD(header);
    const body = cipher.update(Buffer.concat([content, Uint8Array.of(type)]));
    return Buffer.concat([header, body, cipher.final(), cipher.getAuthTag()]);
  }
}

/** Secret of a line of Node's `keylog` event. */
function secretOf(line: Buffer, label: string): Buffer | undefined {
  const [name, , secret = ""] = line.toString().trim().split(" ");
  return name === label ? Buffer.from(secret, "hex") : undefined;
}

/** The last of the handshake leaves after Node says that it is done. */
function handshakeSent(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, 20));
}

/** Connects to a port on this machine. */
export async function dialByHand(port: number, options: SecureContextOptions): Promise<HandMadeTls> {
  const socket = connectPlain(port, "127.0.0.1");
  const secure = connect({ ...options, socket, rejectUnauthorized: false, ALPNProtocols: ["h2"] });
  let secret: Buffer | undefined;
  secure.on("keylog", (line: Buffer) => {
    secret ??= secretOf(line, "CLIENT_TRAFFIC_SECRET_0");
  });
  secure.on("data", () => {});
  await new Promise((resolve, reject) => {
    secure.once("secureConnect", resolve);
    secure.once("error", reject);
  });
  secure.on("error", () => {});
  socket.on("error", () => {});
  await handshakeSent();
  return new HandMadeTls(socket, secret!, 0);
}

/** Listens on a port of this machine; `onConnection` is told of each finished handshake, and of the first data behind it. */
export function listenByHand(
  port: number,
  options: SecureContextOptions,
  onConnection: (tls: HandMadeTls, first: Promise<Buffer>) => void,
): Promise<Server> {
  const plain = createServer((socket) => {
    const server = createTlsServer({ ...options, requestCert: true, rejectUnauthorized: false });
    let secret: Buffer | undefined;
    server.on("keylog", (line: Buffer) => {
      secret ??= secretOf(line, "SERVER_TRAFFIC_SECRET_0");
    });
    server.on("secureConnection", async (secure) => {
      secure.on("error", () => {});
      const first = new Promise<Buffer>((resolve) => secure.once("data", resolve));
      secure.on("data", () => {});
      await handshakeSent();
      onConnection(new HandMadeTls(socket, secret!, TICKETS), first);
    });
    socket.on("error", () => {});
    server.emit("connection", socket);
  });
  return new Promise((resolve) => plain.listen(port, "127.0.0.1", () => resolve(plain)));
}
