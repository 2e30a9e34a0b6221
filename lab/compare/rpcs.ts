/** All calls that are compared, by the tables of the door. */
import { authRpcs } from "../../src/gateway/messages/auth-api.ts";
import { electionRpcs, lockRpcs } from "../../src/gateway/messages/concurrency-api.ts";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { messageType } from "../../src/grpc/protobuf/message-type.ts";

const healthRequest = messageType("HealthCheckRequest", { service: [1, "string"] });
const healthResponse = messageType("HealthCheckResponse", { status: [1, "int32"] });
const healthEntry = messageType("Entry", { key: [1, "string"], value: [2, () => healthResponse] });
/** The door has no tables for these. Field numbers: grpc/health/v1/health.proto. */
const healthRpcs = {
  healthCheck: { path: "/grpc.health.v1.Health/Check", request: healthRequest, response: healthResponse },
  healthWatch: { path: "/grpc.health.v1.Health/Watch", request: healthRequest, response: healthResponse },
  healthList: {
    path: "/grpc.health.v1.Health/List",
    request: messageType("HealthListRequest", {}),
    response: messageType("HealthListResponse", { statuses: [1, () => healthEntry, "repeated"] }),
  },
};

export const allRpcs = { ...rpcs, ...authRpcs, ...lockRpcs, ...electionRpcs, ...healthRpcs };
export type CallName = keyof typeof allRpcs;

/** What they answer is each store's own: only who gets an answer is compared, and the errors. */
export const OWN_ANSWERS: readonly CallName[] = ["status", "memberList", "hash", "defragment", "snapshot"];
