/**
 * What the random comparison never meets, as a script for a real etcd and a KmMR: a full store, JSON Web Tokens, gzip,
 * and the fields of answers that it takes for each store's own.
 */
import { join } from "node:path";
import { test } from "node:test";
import { etcdBinaries, etcdMissingHint } from "../../src/cli/etcd-binaries.ts";
import { writePrivateFile } from "../../src/node/pki.ts";
import { temporaryFolder } from "../clusters/processes.ts";
import type { Message } from "./message.ts";
import { fullStore, QUOTA_BYTES } from "./scripted-full.ts";
import { compression } from "./scripted-gzip.ts";
import { JWT_METHOD, newJwtKey, tokens } from "./scripted-jwt.ts";
import { DONE, Steps, type Store, withPair } from "./scripted-pair.ts";

const skip = etcdBinaries().etcd === undefined && etcdMissingHint;

/** Of the numbers that are each store's own, only how they stand to each other. */
async function status(store: Store): Promise<unknown> {
  const { header, leader, raftIndex, raftAppliedIndex, raftTerm, dbSize, dbSizeInUse, ...alike } =
    await store.must("status", {});
  const { members } = await store.must("memberList", {});
  return {
    ...alike,
    revision: (header as Message).revision,
    headerFields: Object.keys(header as Message),
    isLeaderListed: (members as Message[]).some(({ ID }) => ID === leader),
    isTermOfHeader: raftTerm === (header as Message).raft_term,
    isAppliedDecided: Number(raftAppliedIndex) > 0 && Number(raftAppliedIndex) <= Number(raftIndex),
    isUseInFile: Number(dbSizeInUse) > 0 && Number(dbSizeInUse) <= Number(dbSize),
  };
}

/** The member that is asked, held against what it was started with. */
async function memberList(store: Store, linearizable: boolean): Promise<unknown> {
  const { header, members, ...more } = await store.must("memberList", { linearizable });
  const listed = members as Message[];
  const { ID, name, peerURLs, clientURLs, ...others } = listed.find(
    (member) => member.ID === (header as Message).member_id,
  )!;
  const started = store.cluster.members.at(-1)!;
  return {
    ...{ more, others, headerFields: Object.keys(header as Message) },
    hasAll: listed.length === store.cluster.members.length,
    hasName: name === started.name,
    hasUrls: `${peerURLs} ${clientURLs}` === `${started.peerUrl} ${started.clientUrl}`,
  };
}

async function maintenance(steps: Steps): Promise<void> {
  const fitting = { isLeaderListed: true, isTermOfHeader: true, isAppliedDecided: true, isUseInFile: true };
  await steps.same("Status", status, { ...fitting, dbSizeQuota: QUOTA_BYTES });
  const listed = { hasAll: true, hasName: true, hasUrls: true };
  await steps.same("MemberList", (store) => memberList(store, false), listed);
  await steps.same("linearizable MemberList", (store) => memberList(store, true), listed);
  await steps.call("Defragment", "defragment", {}, DONE);
}

test("a real etcd and a KmMR answer a script alike", { skip }, async (context) => {
  const folder = temporaryFolder();
  const key = newJwtKey();
  const jwt = { method: JWT_METHOD, privateKeyFile: join(folder, "jwt.key") };
  writePrivateFile(jwt.privateKeyFile, String(key.export({ type: "pkcs8", format: "pem" })));
  const quota = { quotaBytes: QUOTA_BYTES, settings: [`quota=${QUOTA_BYTES}`] };
  await withPair({ folder, ...quota, jwt }, async (pair) => {
    const part = (name: string, script: (steps: Steps) => Promise<void>) =>
      context.test(name, (inner) => script(new Steps(inner, pair)));
    await part("gzip", compression);
    await part("Status, MemberList and Defragment", maintenance);
    await part("a full store", fullStore);
    // Last: from here on every call needs a token.
    await part("JSON Web Tokens", (steps) => tokens(steps, key));
  });
});
