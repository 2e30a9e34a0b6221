/** v3electionpb.Election. */
import { encodeFrame, type MessageOf, readRequest } from "../../grpc/protobuf/message-type.ts";
import type { InnerCalls } from "../../grpc/server/inner-call.ts";
import type { Method } from "../../grpc/server/method.ts";
import { electionRpcs, type leaderKey } from "../messages/concurrency-api.ts";
import { rpcs } from "../messages/etcd-api.ts";
import { unary } from "./context.ts";
import { answerWith, complaint, InnerClient } from "./inner-client.ts";
import { observing } from "./observation.ts";
import {
  isAsItWas,
  leaseOrNew,
  prefixOf,
  takePlace,
  waitForTurn,
  waitingSizeBytes,
  withFirst,
} from "./queue.ts";
import type { UnreadAnswers } from "./unread-answers.ts";

const { campaign, proclaim, leader, resign } = electionRpcs;

const NOT_LEADER = "election: not leader";

type LeaderKey = MessageOf<typeof leaderKey.specs>;

export function electionMethods(calls: InnerCalls, unread: UnreadAnswers): readonly Method[] {
  return [
    unary(campaign.path, (message, call) => {
      const { name = "", lease = 0n, value = "" } = readRequest(campaign.request, message);
      call.waitLong(waitingSizeBytes(message.length));
      answerWith(call, stand(new InnerClient(calls, call, message.length), name, lease, value));
    }),
    unary(proclaim.path, (message, call) => {
      const { leader: own, value = "" } = readRequest(proclaim.request, message);
      answerWith(call, changeValue(new InnerClient(calls, call, message.length), own, value));
    }),
    unary(leader.path, (message, call) => {
      const { name = "" } = readRequest(leader.request, message);
      answerWith(call, findLeader(new InnerClient(calls, call, message.length), name));
    }),
    unary(resign.path, (message, call) => {
      const { leader: own } = readRequest(resign.request, message);
      answerWith(call, stepDown(new InnerClient(calls, call, message.length), own));
    }),
    observing(calls, unread),
  ];
}

/** Answers once this candidate leads. */
async function stand(client: InnerClient, name: string, lease: bigint, value: string): Promise<Buffer> {
  const place = await takePlace(client, name, lease, value);
  await waitForTurn(client, name, place, NOT_LEADER);
  const { header, key, revision: rev } = place;
  return encodeFrame(campaign.response, { header, leader: { name, key, rev, lease: place.lease } });
}

async function changeValue(client: InnerClient, own: LeaderKey | undefined, value: string): Promise<Buffer> {
  const { key = "", lease: brought = 0n } = present(own);
  const lease = await leaseOrNew(client, brought);
  const { header, succeeded } = await client.ask(rpcs.txn, {
    compare: [isAsItWas(own!)],
    success: [{ request_put: { key, value, lease } }],
  });
  if (!succeeded) throw complaint(NOT_LEADER);
  return encodeFrame(proclaim.response, { header: header! });
}

function findLeader(client: InnerClient, name: string): Promise<Buffer> {
  return withFirst(client, prefixOf(name), (header, kv) => {
    if (kv === undefined) throw complaint("election: no leader");
    return encodeFrame(leader.response, { header, kv });
  });
}

async function stepDown(client: InnerClient, own: LeaderKey | undefined): Promise<Buffer> {
  const { key = "" } = present(own);
  const { header } = await client.ask(rpcs.txn, {
    compare: [isAsItWas(own!)],
    success: [{ request_delete_range: { key } }],
  });
  return encodeFrame(resign.response, { header: header! });
}

function present(own: LeaderKey | undefined): LeaderKey {
  if (own === undefined) throw complaint('"leader" field must be provided');
  return own;
}
