/** TLS 1.2 as Node does not speak it: records made by hand, on a connection that Node has made the handshake of. */
import { createCipheriv, createHmac } from "node:crypto";
import { once } from "node:events";
import { connect as connectPlain, createServer, type Server, type Socket } from "node:net";
import { Duplex } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { connect, type SecureContextOptions, TLSSocket } from "node:tls";

export const RecordType = { alert: 21, handshake: 22, data: 23 } as const;

const OLD = { maxVersion: "TLSv1.2", ciphers: "ECDHE-ECDSA-AES128-GCM-SHA256" } as const;
/** Of the random bytes in a hello, behind the headers of record and message and the version. */
const RANDOM_AT = 11;

/** One end of such a connection, which has sent nothing since its handshake. */
export class HandMadeOldTls {
  readonly socket: Socket;
  readonly #key: Buffer;
  readonly #salt: Buffer;
  /** The first was the end of the handshake. */
  #sequence = 1n;

  /** `keyLine` is of Node's `keylog` event. The keys are those of RFC 5246, 6.3. */
  constructor(socket: Socket, side: "client" | "server", keyLine: Buffer, serverRandom: Buffer) {
    this.socket = socket;
    const [, clientRandom = "", secret = ""] = keyLine.toString().trim().split(" ");
    const mac = (...parts: Buffer[]) =>
      createHmac("sha256", Buffer.from(secret, "hex")).update(Buffer.concat(parts)).digest();
    const seed = [Buffer.from("key expansion"), serverRandom, Buffer.from(clientRandom, "hex")];
    const block = Buffer.concat([mac(mac(...seed), ...seed), mac(mac(mac(...seed)), ...seed)]);
    const place = side === "client" ? 0 : 1;
    this.#key = block.subarray(16 * place, 16 * place + 16);
    this.#salt = block.subarray(32 + 4 * place, 36 + 4 * place);
  }

  /** The next record (RFC 5288), which the caller has to send. */
  seal(type: number, content: Uint8Array): Buffer {
    const sequence = Buffer.alloc(8);
    sequence.writeBigUInt64BE(this.#sequence++);
    const header = (sizeBytes: number) => Uint8Array.of(type, 3, 3, sizeBytes >> 8, sizeBytes & 255);
    const cipher = createCipheriv("aes-128-gcm", this.#key, Buffer.concat([this.#salt, sequence]));
    cipher.setAAD(Buffer.concat([sequence, header(content.length)]));
    const body = [cipher.update(content), cipher.final(), cipher.getAuthTag()];
    return Buffer.concat([header(content.length + 24), sequence, ...body]);
  }
}

/** Connects to a port on this machine, and drops all that comes. */
export async function dialOldByHand(port: number, protocol: string): Promise<HandMadeOldTls> {
  const socket = connectPlain(port, "127.0.0.1").on("error", () => {});
  const tap = new Tap(socket);
  const secure = connect({ ...OLD, socket: tap, rejectUnauthorized: false, ALPNProtocols: [protocol] });
  const [[keyLine]] = await Promise.all([once(secure, "keylog"), once(secure, "secureConnect")]);
  return new HandMadeOldTls(socket, "client", keyLine, randomOf(tap.cut().received));
}

/** A server that tells of each finished handshake, and drops all that comes. */
export function serveOldByHand(
  options: SecureContextOptions,
  onConnection: (tls: HandMadeOldTls) => void,
): Server {
  return createServer(async (socket) => {
    const tap = new Tap(socket.on("error", () => {}));
    const secure = new TLSSocket(tap, { ...options, ...OLD, isServer: true, ALPNProtocols: ["h2"] });
    const [[keyLine]] = await Promise.all([once(secure, "keylog"), once(secure, "secure")]);
    // The last of the handshake leaves after Node says that it is done.
    await sleep(20);
    onConnection(new HandMadeOldTls(socket, "server", keyLine, randomOf(tap.cut().sent)));
  });
}

function randomOf(hello: Buffer): Buffer {
  return hello.subarray(RANDOM_AT, RANDOM_AT + 32);
}

/** Stands between Node's TLS and the connection, and keeps what passes. */
class Tap extends Duplex {
  readonly #socket: Socket;
  readonly #sent: Buffer[] = [];
  readonly #received: Buffer[] = [];
  #isCut = false;

  constructor(socket: Socket) {
    super({ read: () => {} });
    this.#socket = socket.on("data", (chunk: Buffer) => {
      if (this.#isCut) return;
      this.#received.push(chunk);
      this.push(chunk);
    });
  }

  override _write(chunk: Buffer, _: unknown, done: () => void): void {
    this.#sent.push(Buffer.from(chunk));
    if (!this.#isCut) this.#socket.write(this.#sent.at(-1)!);
    done();
  }

  /** From now on Node's TLS has no part in the connection. */
  cut(): { readonly sent: Buffer; readonly received: Buffer } {
    this.#isCut = true;
    return { sent: Buffer.concat(this.#sent), received: Buffer.concat(this.#received) };
  }
}
