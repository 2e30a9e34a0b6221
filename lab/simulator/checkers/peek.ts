/** Reading messages for checkers, which look at all that is sent. */
import { decodeMessage, type Message } from "../../../src/consensus/messages.ts";
import { kindOf } from "../message-kinds.ts";

/** As `decodeMessage` for bytes without an envelope, but a bundle is not copied: liars send megabytes of them. */
export function peekMessage(bytes: Uint8Array): Message {
  return kindOf(bytes) === "bundle" ? { type: "bundle", bundle: bytes.subarray(1) } : decodeMessage(bytes);
}
