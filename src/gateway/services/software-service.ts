/** Which version this master runs: etcd's own API says which etcd it is like. */
import { encodeFrame, readRequest } from "../../grpc/protobuf/message-type.ts";
import type { Method } from "../../grpc/server/method.ts";
import { kmmrRpcs } from "../messages/kmmr-api.ts";
import { packageVersion } from "../package-version.ts";
import { type ServiceContext, unary } from "./context.ts";

export function softwareMethods(context: ServiceContext): readonly Method[] {
  const { path, request, response } = kmmrRpcs.software;
  // As it was when this process started: the files may be new ones by now.
  const version = packageVersion();
  return [
    unary(path, (message, call) => {
      readRequest(request, message);
      context.access.toAsk(call);
      call.reply(encodeFrame(response, { header: context.responseHeader(context.revision), version }));
    }),
  ];
}
