/**
 * gRPC's Health service by tables.
 * Written by `npm run api-tables` from health.proto: do not change it by hand.
 */
import { messageType } from "../../grpc/protobuf/message-type.ts";
import type { Rpc } from "./etcd-api.ts";

const healthCheckRequest = messageType("HealthCheckRequest", { service: [1, "bytes"] });

const healthCheckResponse = messageType("HealthCheckResponse", {
  status: [1, ["UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"]],
});

const statusesEntry = messageType("Entry", { key: [1, "string"], value: [2, () => healthCheckResponse] });

export const healthRpcs = {
  check: { path: "/grpc.health.v1.Health/Check", request: healthCheckRequest, response: healthCheckResponse },
  list: {
    path: "/grpc.health.v1.Health/List",
    request: messageType("HealthListRequest", {}),
    response: messageType("HealthListResponse", { statuses: [1, () => statusesEntry, "repeated"] }),
  },
  watch: { path: "/grpc.health.v1.Health/Watch", request: healthCheckRequest, response: healthCheckResponse },
} satisfies { readonly [name: string]: Rpc };
