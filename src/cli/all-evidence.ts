/** What a master has on record against others, with all of the evidence: one answer may not hold that. */
import { CallError, type EtcdClient } from "../client/etcd-client.ts";
import { kmmrRpcs } from "../gateway/messages/kmmr-api.ts";

/** A master that lies may always have more. So many answers hold what fifty liars can leave behind at worst. */
const ANSWERS_MAX = 16;

/** Throws CallError. */
export async function allEvidence(client: EtcdClient) {
  const { convictions = [], dissents = [] } = await client.call(kmmrRpcs.convictions, {});
  let all = convictions;
  for (let answers = 1; ; answers++) {
    const evidenceFrom = all.findIndex(({ evidence }) => !evidence);
    if (evidenceFrom < 0) return { convictions: all, dissents };
    if (answers === ANSWERS_MAX) throw new CallError("does not come to an end with its evidence");
    const { convictions: more = [] } = await client.call(kmmrRpcs.convictions, { evidenceFrom });
    all = [...all.slice(0, evidenceFrom), ...more.slice(evidenceFrom)];
  }
}
