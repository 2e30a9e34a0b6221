/** Floods the peer ports that a master's key opens by connections of a moment, one after the other. */
import { connect } from "node:tls";
import { encodeFrames, FRAME_HEADER_SIZE_BYTES } from "../../src/transport/frame.ts";
import { encodeHello } from "../../src/transport/identity.ts";
import type { LinkPeer } from "../../src/transport/links.ts";
import { type LinkCredentials, tlsOptions } from "../../src/transport/tls.ts";

/** As many as a peer may send in a quarter of a second. */
const MESSAGES = 8_000;

/** Never ends. */
export async function reconnect(
  { host, port }: LinkPeer,
  tls: LinkCredentials,
  message: Uint8Array,
): Promise<void> {
  const hello = encodeHello("vote");
  const greeting = encodeFrames([hello], FRAME_HEADER_SIZE_BYTES + hello.length);
  const sizeBytes = MESSAGES * (FRAME_HEADER_SIZE_BYTES + message.length);
  const flood = Buffer.concat([greeting, encodeFrames(new Array(MESSAGES).fill(message), sizeBytes)]);
  for (;;) {
    const socket = connect({ ...tlsOptions(tls), host, port, rejectUnauthorized: false });
    socket.on("error", () => {});
    socket.on("data", () => {});
    socket.once("secureConnect", () => socket.end(flood));
    // Not `once` of node:events, which rejects where a master resets the connection.
    await new Promise((resolve) => socket.once("close", resolve));
  }
}
