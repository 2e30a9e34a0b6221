/** Floods in the smallest pieces, each by itself: a master wakes, reads, decrypts and answers once for each. */
import { setImmediate as nextTurn } from "node:timers/promises";
import { encodeMessage } from "../../src/consensus/messages.ts";
import type { Lane } from "../../src/replica/contract.ts";
import { encodeFrameHeader, encodeFrames, FRAME_HEADER_SIZE_BYTES } from "../../src/transport/frame.ts";
import { encodeHello, parseHello } from "../../src/transport/identity.ts";
import { dialByHand, type HandMadeTls, listenByHand } from "../../src/transport/key-updates.fixture.ts";
import type { LinkPeer } from "../../src/transport/links.ts";
import { type LinkCredentials, tlsOptions } from "../../src/transport/tls.ts";

const framed = (message: Uint8Array) => encodeFrames([message], FRAME_HEADER_SIZE_BYTES + message.length);
const bytesOf = (bytes: Uint8Array) => Array.from(bytes, (byte) => Uint8Array.of(byte));
const FENCE = framed(encodeMessage({ type: "fence", nonce: 5 }));
const SIGN_OF_LIFE = encodeFrameHeader(0);

/** Gives the next few writes for a connection. */
type Drops = (tls: HandMadeTls) => Uint8Array[];

/** By the flooder's mode. */
export const DROPS: Readonly<Record<string, Drops>> = {
  "dripped-fences": (tls) => [tls.seal(FENCE)],
  "dripped-signs": (tls) => [tls.seal(SIGN_OF_LIFE)],
  "dripped-bytes": (tls) => bytesOf(FENCE).map((byte) => tls.seal(byte)),
  "dripped-segments": (tls) => bytesOf(tls.seal(Buffer.concat(new Array(16).fill(FENCE)))),
};

/** On both lanes of those that it has to dial, and of those that dial its port. Throws when no connection is left. */
export async function drip(
  drops: Drops,
  dialed: readonly LinkPeer[],
  port: number,
  credentials: LinkCredentials,
): Promise<never> {
  const links: { readonly tls: HandMadeTls; next: Uint8Array[] }[] = [];
  const greet = (tls: HandMadeTls, lane: Lane) => {
    tls.socket.setNoDelay(true);
    tls.sendData(framed(encodeHello(lane)));
    links.push({ tls, next: [] });
  };
  const options = tlsOptions(credentials);
  await listenByHand(port, options, async (tls, first) =>
    greet(tls, parseHello((await first).subarray(FRAME_HEADER_SIZE_BYTES))!),
  );
  for (const peer of dialed)
    for (const lane of ["vote", "bulk"] as const) greet(await dialByHand(peer.port, options), lane);
  while (links.some(({ tls }) => !tls.socket.destroyed)) {
    for (const link of links) {
      if (link.tls.socket.destroyed || link.tls.socket.writableLength > 0) continue;
      if (link.next.length === 0) link.next = drops(link.tls);
      link.tls.socket.write(link.next.shift()!);
    }
    await nextTurn();
  }
  throw new Error("all connections were closed");
}
