/** Reads what a master answers, which may lie. */
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { kmmrRpcs } from "../gateway/messages/kmmr-api.ts";
import { decodeMessage, type MessageOf, type MessageType } from "../grpc/protobuf/message-type.ts";
import { ProtoError } from "../grpc/protobuf/proto-reader.ts";
import { CallError } from "./call-error.ts";

/** Answers with short lists, which commands ask of masters that they do not trust. A range has as many keys as fit. */
const WITH_SHORT_LISTS: ReadonlySet<MessageType> = new Set(
  [rpcs.status, rpcs.memberList, ...Object.values(kmmrRpcs)].map(({ response }) => response),
);
const SHORT_LISTS_ITEMS_MAX = 65_536;

/** Throws CallError: who asks several masters goes on without this one. */
export function decodeAnswer<Response>(type: MessageType<Response>, bytes: Buffer): MessageOf<Response> {
  try {
    return decodeMessage(type, bytes, false, WITH_SHORT_LISTS.has(type) ? SHORT_LISTS_ITEMS_MAX : undefined);
  } catch (error) {
    throw error instanceof ProtoError
      ? new CallError("the answer cannot be read", { mayBeDone: true })
      : error;
  }
}
