/**
 * etcd's Lock and Election services by tables.
 * Written by `npm run api-tables` from lock.proto and election.proto: do not change it by hand.
 */
import { messageType } from "../../grpc/protobuf/message-type.ts";
import { keyValue, type Rpc, responseHeader } from "./etcd-api.ts";

/** What somebody who leads shows to go on or to resign. */
export const leaderKey = messageType("LeaderKey", {
  name: [1, "bytes"],
  key: [2, "bytes"],
  rev: [3, "int64"],
  lease: [4, "id"],
});

const leaderRequest = messageType("LeaderRequest", { name: [1, "bytes"] });

const leaderResponse = messageType("LeaderResponse", {
  header: [1, () => responseHeader],
  kv: [2, () => keyValue],
});

export const lockRpcs = {
  lock: {
    path: "/v3lockpb.Lock/Lock",
    request: messageType("LockRequest", { name: [1, "bytes"], lease: [2, "id"] }),
    response: messageType("LockResponse", { header: [1, () => responseHeader], key: [2, "bytes"] }),
  },
  unlock: {
    path: "/v3lockpb.Lock/Unlock",
    request: messageType("UnlockRequest", { key: [1, "bytes"] }),
    response: messageType("UnlockResponse", { header: [1, () => responseHeader] }),
  },
} satisfies { readonly [name: string]: Rpc };

export const electionRpcs = {
  campaign: {
    path: "/v3electionpb.Election/Campaign",
    request: messageType("CampaignRequest", { name: [1, "bytes"], lease: [2, "id"], value: [3, "bytes"] }),
    response: messageType("CampaignResponse", {
      header: [1, () => responseHeader],
      leader: [2, () => leaderKey],
    }),
  },
  proclaim: {
    path: "/v3electionpb.Election/Proclaim",
    request: messageType("ProclaimRequest", { leader: [1, () => leaderKey], value: [2, "bytes"] }),
    response: messageType("ProclaimResponse", { header: [1, () => responseHeader] }),
  },
  leader: { path: "/v3electionpb.Election/Leader", request: leaderRequest, response: leaderResponse },
  observe: { path: "/v3electionpb.Election/Observe", request: leaderRequest, response: leaderResponse },
  resign: {
    path: "/v3electionpb.Election/Resign",
    request: messageType("ResignRequest", { leader: [1, () => leaderKey] }),
    response: messageType("ResignResponse", { header: [1, () => responseHeader] }),
  },
} satisfies { readonly [name: string]: Rpc };
