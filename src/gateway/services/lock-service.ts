/** v3lockpb.Lock. */
import { encodeFrame, readRequest } from "../../grpc/protobuf/message-type.ts";
import type { InnerCalls } from "../../grpc/server/inner-call.ts";
import type { Method } from "../../grpc/server/method.ts";
import { lockRpcs } from "../messages/concurrency-api.ts";
import { rpcs } from "../messages/etcd-api.ts";
import { unary } from "./context.ts";
import { answerWith, InnerClient } from "./inner-client.ts";
import { takePlace, waitForTurn, waitingSizeBytes } from "./queue.ts";

export function lockMethods(calls: InnerCalls): readonly Method[] {
  const { lock, unlock } = lockRpcs;
  return [
    unary(lock.path, (message, call) => {
      const { name = "", lease = 0n } = readRequest(lock.request, message);
      call.waitLong(waitingSizeBytes(message.length));
      answerWith(call, takeLock(new InnerClient(calls, call, message.length), name, lease));
    }),
    unary(unlock.path, (message, call) => {
      const { key = "" } = readRequest(unlock.request, message);
      const release = async (): Promise<Buffer> => {
        const { header } = await new InnerClient(calls, call, message.length).ask(rpcs.deleteRange, { key });
        return encodeFrame(unlock.response, { header: header! });
      };
      answerWith(call, release());
    }),
  ];
}

async function takeLock(client: InnerClient, name: string, lease: bigint): Promise<Buffer> {
  const place = await takePlace(client, name, lease, "");
  const header = await waitForTurn(client, name, place, "mutex: session is expired");
  return encodeFrame(lockRpcs.lock.response, { header, key: place.key });
}
