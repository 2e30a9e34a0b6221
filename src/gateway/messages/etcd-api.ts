/**
 * etcd's API by tables. The door reads and writes what is not hot by them, clients everything.
 * Written by `npm run api-tables` from etcd.proto: do not change it by hand.
 */
import { type MessageType, messageType } from "../../grpc/protobuf/message-type.ts";

/** One RPC: its path on the wire and its messages. */
export interface Rpc<Request = MessageType, Response = MessageType> {
  readonly path: string;
  readonly request: Request;
  readonly response: Response;
}

export function rpc<Request, Response>(
  path: string,
  request: Request,
  response: Response,
): Rpc<Request, Response> {
  return { path: `/etcdserverpb.${path}`, request, response };
}

export const responseHeader = messageType("ResponseHeader", {
  cluster_id: [1, "unsignedId"],
  member_id: [2, "unsignedId"],
  revision: [3, "int64"],
  raft_term: [4, "int64"],
});

export const keyValue = messageType("KeyValue", {
  key: [1, "bytes"],
  create_revision: [2, "int64"],
  mod_revision: [3, "int64"],
  version: [4, "int64"],
  value: [5, "bytes"],
  lease: [6, "id"],
});

const event = messageType("Event", {
  type: [1, ["PUT", "DELETE"]],
  kv: [2, () => keyValue],
  prev_kv: [3, () => keyValue],
});

const rangeRequest = messageType("RangeRequest", {
  key: [1, "bytes"],
  range_end: [2, "bytes"],
  limit: [3, "int64"],
  revision: [4, "int64"],
  sort_order: [5, ["NONE", "ASCEND", "DESCEND"]],
  sort_target: [6, ["KEY", "VERSION", "CREATE", "MOD", "VALUE"]],
  serializable: [7, "bool"],
  keys_only: [8, "bool"],
  count_only: [9, "bool"],
  min_mod_revision: [10, "int64"],
  max_mod_revision: [11, "int64"],
  min_create_revision: [12, "int64"],
  max_create_revision: [13, "int64"],
});

const rangeResponse = messageType("RangeResponse", {
  header: [1, () => responseHeader],
  kvs: [2, () => keyValue, "repeated"],
  more: [3, "bool"],
  count: [4, "int64"],
});

const putRequest = messageType("PutRequest", {
  key: [1, "bytes"],
  value: [2, "bytes"],
  lease: [3, "id"],
  prev_kv: [4, "bool"],
  ignore_value: [5, "bool"],
  ignore_lease: [6, "bool"],
});

const putResponse = messageType("PutResponse", {
  header: [1, () => responseHeader],
  prev_kv: [2, () => keyValue],
});

const deleteRangeRequest = messageType("DeleteRangeRequest", {
  key: [1, "bytes"],
  range_end: [2, "bytes"],
  prev_kv: [3, "bool"],
});

const deleteRangeResponse = messageType("DeleteRangeResponse", {
  header: [1, () => responseHeader],
  deleted: [2, "int64"],
  prev_kvs: [3, () => keyValue, "repeated"],
});

const requestOp = messageType("RequestOp", {
  request_range: [1, () => rangeRequest],
  request_put: [2, () => putRequest],
  request_delete_range: [3, () => deleteRangeRequest],
  request_txn: [4, (): MessageType => txnRequest],
});

const responseOp = messageType("ResponseOp", {
  response_range: [1, () => rangeResponse],
  response_put: [2, () => putResponse],
  response_delete_range: [3, () => deleteRangeResponse],
  response_txn: [4, (): MessageType => txnResponse],
});

const compare = messageType("Compare", {
  result: [1, ["EQUAL", "GREATER", "LESS", "NOT_EQUAL"]],
  target: [2, ["VERSION", "CREATE", "MOD", "VALUE", "LEASE"]],
  key: [3, "bytes"],
  version: [4, "int64"],
  create_revision: [5, "int64"],
  mod_revision: [6, "int64"],
  value: [7, "bytes"],
  lease: [8, "id"],
  range_end: [64, "bytes"],
});

const txnRequest = messageType("TxnRequest", {
  compare: [1, () => compare, "repeated"],
  success: [2, () => requestOp, "repeated"],
  failure: [3, () => requestOp, "repeated"],
});

const txnResponse = messageType("TxnResponse", {
  header: [1, () => responseHeader],
  succeeded: [2, "bool"],
  responses: [3, () => responseOp, "repeated"],
});

export const watchCreateRequest = messageType("WatchCreateRequest", {
  key: [1, "bytes"],
  range_end: [2, "bytes"],
  start_revision: [3, "int64"],
  progress_notify: [4, "bool"],
  filters: [5, ["NOPUT", "NODELETE"], "repeated"],
  prev_kv: [6, "bool"],
  watch_id: [7, "id"],
  fragment: [8, "bool"],
});

const watchCancelRequest = messageType("WatchCancelRequest", { watch_id: [1, "id"] });

const watchProgressRequest = messageType("WatchProgressRequest", {});

const leaseStatus = messageType("LeaseStatus", { ID: [1, "id"] });

const member = messageType("Member", {
  ID: [1, "unsignedId"],
  name: [2, "string"],
  peerURLs: [3, "string", "repeated"],
  clientURLs: [4, "string", "repeated"],
  isLearner: [5, "bool"],
});

const memberListResponse = messageType("MemberListResponse", {
  header: [1, () => responseHeader],
  members: [2, () => member, "repeated"],
});

/** Also as etcd keeps it in its database. */
export const alarmMember = messageType("AlarmMember", {
  memberID: [1, "unsignedId"],
  alarm: [2, ["NONE", "NOSPACE", "CORRUPT"]],
});

const downgradeInfo = messageType("DowngradeInfo", { enabled: [1, "bool"], targetVersion: [2, "string"] });

export const rpcs = {
  range: rpc("KV/Range", rangeRequest, rangeResponse),
  rangeStream: rpc(
    "KV/RangeStream",
    rangeRequest,
    messageType("RangeStreamResponse", { range_response: [1, () => rangeResponse] }),
  ),
  put: rpc("KV/Put", putRequest, putResponse),
  deleteRange: rpc("KV/DeleteRange", deleteRangeRequest, deleteRangeResponse),
  txn: rpc("KV/Txn", txnRequest, txnResponse),
  compact: rpc(
    "KV/Compact",
    messageType("CompactionRequest", { revision: [1, "int64"], physical: [2, "bool"] }),
    messageType("CompactionResponse", { header: [1, () => responseHeader] }),
  ),
  leaseGrant: rpc(
    "Lease/LeaseGrant",
    messageType("LeaseGrantRequest", { TTL: [1, "int64"], ID: [2, "id"] }),
    messageType("LeaseGrantResponse", {
      header: [1, () => responseHeader],
      ID: [2, "id"],
      TTL: [3, "int64"],
      error: [4, "string"],
    }),
  ),
  leaseRevoke: rpc(
    "Lease/LeaseRevoke",
    messageType("LeaseRevokeRequest", { ID: [1, "id"] }),
    messageType("LeaseRevokeResponse", { header: [1, () => responseHeader] }),
  ),
  leaseKeepAlive: rpc(
    "Lease/LeaseKeepAlive",
    messageType("LeaseKeepAliveRequest", { ID: [1, "id"] }),
    messageType("LeaseKeepAliveResponse", {
      header: [1, () => responseHeader],
      ID: [2, "id"],
      TTL: [3, "int64"],
    }),
  ),
  leaseTimeToLive: rpc(
    "Lease/LeaseTimeToLive",
    messageType("LeaseTimeToLiveRequest", { ID: [1, "id"], keys: [2, "bool"] }),
    messageType("LeaseTimeToLiveResponse", {
      header: [1, () => responseHeader],
      ID: [2, "id"],
      TTL: [3, "int64"],
      grantedTTL: [4, "int64"],
      keys: [5, "bytes", "repeated"],
    }),
  ),
  leaseLeases: rpc(
    "Lease/LeaseLeases",
    messageType("LeaseLeasesRequest", {}),
    messageType("LeaseLeasesResponse", {
      header: [1, () => responseHeader],
      leases: [2, () => leaseStatus, "repeated"],
    }),
  ),
  alarm: rpc(
    "Maintenance/Alarm",
    messageType("AlarmRequest", {
      action: [1, ["GET", "ACTIVATE", "DEACTIVATE"]],
      memberID: [2, "unsignedId"],
      alarm: [3, ["NONE", "NOSPACE", "CORRUPT"]],
    }),
    messageType("AlarmResponse", {
      header: [1, () => responseHeader],
      alarms: [2, () => alarmMember, "repeated"],
    }),
  ),
  status: rpc(
    "Maintenance/Status",
    messageType("StatusRequest", {}),
    messageType("StatusResponse", {
      header: [1, () => responseHeader],
      version: [2, "string"],
      dbSize: [3, "int64"],
      leader: [4, "unsignedId"],
      raftIndex: [5, "int64"],
      raftTerm: [6, "int64"],
      raftAppliedIndex: [7, "int64"],
      errors: [8, "string", "repeated"],
      dbSizeInUse: [9, "int64"],
      isLearner: [10, "bool"],
      storageVersion: [11, "string"],
      dbSizeQuota: [12, "int64"],
      downgradeInfo: [13, () => downgradeInfo],
    }),
  ),
  hash: rpc(
    "Maintenance/Hash",
    messageType("HashRequest", {}),
    messageType("HashResponse", { header: [1, () => responseHeader], hash: [2, "uint32"] }),
  ),
  hashKv: rpc(
    "Maintenance/HashKV",
    messageType("HashKVRequest", { revision: [1, "int64"] }),
    messageType("HashKVResponse", {
      header: [1, () => responseHeader],
      hash: [2, "uint32"],
      compact_revision: [3, "int64"],
      hash_revision: [4, "int64"],
    }),
  ),
  defragment: rpc(
    "Maintenance/Defragment",
    messageType("DefragmentRequest", {}),
    messageType("DefragmentResponse", { header: [1, () => responseHeader] }),
  ),
  snapshot: rpc(
    "Maintenance/Snapshot",
    messageType("SnapshotRequest", {}),
    messageType("SnapshotResponse", {
      header: [1, () => responseHeader],
      remaining_bytes: [2, "int64"],
      blob: [3, "bytes"],
      version: [4, "string"],
    }),
  ),
  moveLeader: rpc(
    "Maintenance/MoveLeader",
    messageType("MoveLeaderRequest", { targetID: [1, "unsignedId"] }),
    messageType("MoveLeaderResponse", { header: [1, () => responseHeader] }),
  ),
  downgrade: rpc(
    "Maintenance/Downgrade",
    messageType("DowngradeRequest", {
      action: [1, ["VALIDATE", "ENABLE", "CANCEL"]],
      version: [2, "string"],
    }),
    messageType("DowngradeResponse", { header: [1, () => responseHeader], version: [2, "string"] }),
  ),
  memberList: rpc(
    "Cluster/MemberList",
    messageType("MemberListRequest", { linearizable: [1, "bool"] }),
    memberListResponse,
  ),
  memberAdd: rpc(
    "Cluster/MemberAdd",
    messageType("MemberAddRequest", { peerURLs: [1, "string", "repeated"], isLearner: [2, "bool"] }),
    messageType("MemberAddResponse", { header: [1, () => responseHeader] }),
  ),
  memberRemove: rpc(
    "Cluster/MemberRemove",
    messageType("MemberRemoveRequest", { ID: [1, "unsignedId"] }),
    memberListResponse,
  ),
  memberUpdate: rpc(
    "Cluster/MemberUpdate",
    messageType("MemberUpdateRequest", { ID: [1, "unsignedId"], peerURLs: [2, "string", "repeated"] }),
    memberListResponse,
  ),
  memberPromote: rpc(
    "Cluster/MemberPromote",
    messageType("MemberPromoteRequest", { ID: [1, "unsignedId"] }),
    memberListResponse,
  ),
  watch: rpc(
    "Watch/Watch",
    messageType("WatchRequest", {
      create_request: [1, () => watchCreateRequest],
      cancel_request: [2, () => watchCancelRequest],
      progress_request: [3, () => watchProgressRequest],
    }),
    messageType("WatchResponse", {
      header: [1, () => responseHeader],
      watch_id: [2, "id"],
      created: [3, "bool"],
      canceled: [4, "bool"],
      compact_revision: [5, "int64"],
      cancel_reason: [6, "string"],
      fragment: [7, "bool"],
      events: [11, () => event, "repeated"],
    }),
  ),
} satisfies { readonly [name: string]: Rpc };
