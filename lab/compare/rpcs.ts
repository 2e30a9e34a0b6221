/** All calls that are compared, by the tables of the door. */
import { authRpcs } from "../../src/gateway/messages/auth-api.ts";
import { electionRpcs, lockRpcs } from "../../src/gateway/messages/concurrency-api.ts";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { healthRpcs } from "../../src/gateway/messages/health-api.ts";

/** Under names of their own: etcd has a `watch`, too. */
const health = { healthCheck: healthRpcs.check, healthWatch: healthRpcs.watch, healthList: healthRpcs.list };

export const allRpcs = { ...rpcs, ...authRpcs, ...lockRpcs, ...electionRpcs, ...health };
export type CallName = keyof typeof allRpcs;

/** What they answer is each store's own: only who gets an answer is compared, and the errors. */
export const OWN_ANSWERS: readonly CallName[] = ["status", "memberList", "hash", "defragment", "snapshot"];
