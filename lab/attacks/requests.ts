/** Requests of an ordinary etcd client that are small for it and may be large for whoever has to answer. */
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { encodeFrame, type MessageOf, type MessageType } from "../../src/grpc/protobuf/message-type.ts";

type RequestOf<Type> = Type extends MessageType<infer Specs> ? MessageOf<Specs> : never;
export type TxnRequest = RequestOf<typeof rpcs.txn.request>;
type RequestOp = NonNullable<TxnRequest["success"]>[number];

/** Operations in one transaction, beyond which etcd wants them nested. */
const OPS_MAX = 120;

export const putOp = (key: string, value: string): RequestOp => ({ request_put: { key, value } });
export const deleteOp = (key: string, rangeEnd = ""): RequestOp => ({
  request_delete_range: { key, range_end: rangeEnd },
});

/**
 * A transaction without conditions; more operations than one may have lie in transactions inside it. etcd counts those of
 * all levels together: 16,000 pass with 25 in each.
 */
export function txnOf(ops: readonly RequestOp[], opsMax: number = OPS_MAX): TxnRequest {
  if (ops.length <= opsMax) return { success: [...ops] };
  let groupSize = opsMax;
  while (groupSize * opsMax < ops.length) groupSize *= opsMax;
  const groups: RequestOp[] = [];
  for (let at = 0; at < ops.length; at += groupSize) {
    groups.push({ request_txn: txnOf(ops.slice(at, at + groupSize), opsMax) });
  }
  return { success: groups };
}

/** All keys, with their values. */
export const EVERYTHING: RequestOf<typeof rpcs.range.request> = { key: "\0", range_end: "\0" };

/** Makes a watch of one key that wants progress notices. */
export function watchFrame(key: string): Buffer {
  return encodeFrame(rpcs.watch.request, { create_request: { key, progress_notify: true } });
}

export function cancelFrame(id: number): Buffer {
  return encodeFrame(rpcs.watch.request, { cancel_request: { watch_id: BigInt(id) } });
}
