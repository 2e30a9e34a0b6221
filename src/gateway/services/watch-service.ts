/** etcdserverpb.Watch. */

import type { Method } from "../../grpc/server/method.ts";
import { BACKEND_STATUS } from "../errors.ts";
import type { WatchHubs } from "../watch/watch-hubs.ts";
import { type ServiceContext, streaming } from "./context.ts";

const PATH = "/etcdserverpb.Watch/Watch";

export class WatchService {
  readonly methods: readonly Method[];

  constructor(context: ServiceContext, hubs: WatchHubs) {
    this.methods = [
      streaming(PATH, (call) => {
        const reason = context.backend.unavailable();
        const stream = hubs.open(call);
        if (reason !== undefined) call.finish(BACKEND_STATUS[reason]);
        return stream;
      }),
    ];
  }
}
