import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:http2";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pipeline, Readable } from "node:stream";
import { after, type TestContext } from "node:test";
import type { Command } from "commander";
import { fromByteString, toByteString } from "../../base/bytes.ts";
import { EtcdClient } from "../../client/etcd-client.ts";
import { checkpointStatement, successorStatement } from "../../consensus/statements.ts";
import { rpcs } from "../../gateway/messages/etcd-api.ts";
import { kmmrRpcs } from "../../gateway/messages/kmmr-api.ts";
import { decodeMessage, encodeFrame, type MessageType } from "../../grpc/protobuf/message-type.ts";
import { NodeHasher, NodeSigner } from "../../node/crypto.ts";
import { writeDeployment } from "../../node/deployment.ts";
import { LOST_DATA } from "../../node/state-findings.ts";
import { followViews, nextView, signatoriesFor } from "../../node/view-chain.ts";
import { encodeCertified } from "../../replica/checkpoint-proof.ts";
import { decodeRequest } from "../../replica/state-requests.ts";
import { encodeViewChange } from "../../replica/view-change.ts";
import {
  encodeManifest,
  encodeMisc,
  encodeNode,
  leafOf,
  NODE_CHILDREN,
  nodeOf,
  rootHash,
} from "../../store/state-tree.ts";
import { operatorSigner, signedBy } from "../signing.ts";

export const folder = mkdtempSync(join(tmpdir(), "kmmr-lying-"));
after(() => rmSync(folder, { recursive: true }));
export const cluster = join(folder, "cluster");
export const masters = [1, 2, 3, 4, 5].map((i) => ({
  ...{ name: `m${i}`, host: "127.0.0.1", listenHost: "127.0.0.1", clientListenHost: "127.0.0.1" },
  ...{ peerPort: 10_000 + i, clientPort: 11_000 + i, dataDir: "data" },
}));
export const begin = followViews(await writeDeployment(cluster, { masters, clientTls: true }), []);

export const signerOf = (member: number) =>
  new NodeSigner(readFileSync(join(cluster, masters[member]!.name, "identity.key"), "utf8"));

/** By the name of the call; a text is a refusal, and a stream is sent as it is. */
export type Answers = Record<string, (request: Record<string, unknown>, url: string) => object | string>;

export async function master(context: TestContext, answers: Answers): Promise<string> {
  const all = [...Object.entries(rpcs), ...Object.entries(kmmrRpcs)];
  const server = createServer(async (request, response): Promise<void> => {
    const [name, rpc] = all.find(([, { path }]) => path === request.url)!;
    const asked = Buffer.concat(await request.toArray()).subarray(5);
    const answer = answers[name]?.(decodeMessage(rpc.request as MessageType, asked), url) ?? {};
    const header = { cluster_id: begin.membership.clusterId };
    const usual = name === "status" ? { header, dbSizeQuota: 2 ** 31 } : {};
    if (typeof answer === "string")
      response.writeHead(200, { "grpc-status": 9, "grpc-message": answer }).end();
    else if (answer instanceof Readable)
      pipeline(answer, response.writeHead(200, { "grpc-status": 0 }), () => {});
    else
      response
        .writeHead(200, { "grpc-status": 0 })
        .end(encodeFrame(rpc.response as MessageType, { ...usual, ...answer } as never));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  context.after(() => void server.close());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return url;
}

const OWN_FILES: Record<string, string[]> = {
  backup: ["--genesis", join(cluster, "m1", "genesis.json")],
  settings: ["--operator-key", join(cluster, "operator", "operator.key")],
};

/** Has lost its data, and answers reads. */
export const LOST: Answers = { status: () => ({ errors: [LOST_DATA] }) };

/** Says that it serves. */
export const SERVING: Answers = {};

/** Gives what it prints. */
export async function run(
  context: TestContext,
  command: Command,
  args: string[],
  ...all: Answers[]
): Promise<string> {
  const endpoints = await Promise.all(all.map((answers) => master(context, answers)));
  context.mock.method(EtcdClient.prototype, "serves", async function (this: EtcdClient) {
    return (
      command.name() !== "recover" || all.includes(LOST) || all[endpoints.indexOf(this.endpoint)] === SERVING
    );
  });
  const log = context.mock.method(console, "log", () => {});
  const own = OWN_FILES[command.name()] ?? ["--cluster", cluster];
  await command.parseAsync([...args, ...own, "--timeout", "60000", "-e", endpoints.join()], { from: "user" });
  return log.mock.calls.map((call) => call.arguments[0]).join("\n");
}

export function without(gone: string, saidBy = [0, 1], staysAsLearner = false): Answers {
  const members = begin.members.filter(({ name }) => name !== gone);
  if (staysAsLearner) members.push({ ...begin.members.find(({ name }) => name === gone)!, isLearner: true });
  return changedTo(members, saidBy);
}

export function changedTo(members: typeof begin.members, saidBy = [0, 1]): Answers {
  const { clusterId, viewId, digest: previous } = begin.membership;
  const change = encodeViewChange({ ...begin, clusterId, viewId: viewId + 1, previous, members });
  const { signature } = signedBy(operatorSigner({ cluster }), signatoriesFor(begin, change), { change });
  const statement = successorStatement(previous, nextView(begin, { change, signature }).membership.digest);
  const witnesses = saidBy.map((member) => ({
    member,
    signature: toByteString(signerOf(member).sign(statement)),
  }));
  const changes = [{ change: toByteString(change), signature: toByteString(signature), witnesses }];
  return { views: ({ behind }) => (behind === 1 ? { changes } : {}) };
}

/** Does the change of members that it is given, and shows it from then on. */
export function changing(): Answers {
  const changes: object[] = [];
  return {
    changeMembers: (signed) => {
      changes.push(signed);
      return {};
    },
    views: ({ behind }) => (behind === 1 ? { changes } : {}),
  };
}

export const AHEAD = { status: () => ({ raftAppliedIndex: 1 }) };

/** Has a signed state of these chunks, of which it hands out what `cut` leaves. With `hasNodes` each has a node above it. */
export function withState({
  cid = 8,
  chunks = [new Uint8Array(500)],
  cut = (rest: Uint8Array) => rest,
  hasNodes = false,
} = {}): Answers {
  const hasher = new NodeHasher();
  const misc = encodeMisc({
    revision: 7,
    compactRevision: 0,
    timeMs: Date.now(),
    resumedAtMs: 0,
    rowCount: 0,
    extra: new Uint8Array(0),
  });
  const step = hasNodes ? NODE_CHILDREN : 1;
  const leaves = chunks.map((chunk, i) => leafOf(hasher, i * step, chunk));
  const node = (i: number) => encodeNode(1, i, [leaves[i]!]);
  const nodes = hasNodes ? leaves.map((leaf, i) => nodeOf(hasher, i, [leaf], node(i))) : leaves;
  const manifest = { misc, top: { level: hasNodes ? 1 : 0, nodes } };
  const root = rootHash(hasher, manifest);
  const signatures = masters.map((_, member) => ({
    member,
    signature: signerOf(member).sign(checkpointStatement(begin.membership.digest, cid, root)),
  }));
  const decision = { cid, regency: 1, digest: root, accepts: [] };
  const content = (part: string | undefined) => {
    if (part === undefined) return encodeCertified({ certificate: { cid, root, signatures }, decision });
    const request = decodeRequest(fromByteString(part));
    if (request?.type === "node") return node(request.number);
    return request?.type === "chunkPart"
      ? cut(chunks[request.chunk / step]!.subarray(request.offsetBytes))
      : encodeManifest(manifest);
  };
  return {
    signState: () => ({ instance: cid }),
    signedState: ({ parts = [undefined] }) => ({
      instance: cid,
      contents: (parts as (string | undefined)[]).map((part) =>
        Buffer.from(content(part)).toString("latin1"),
      ),
    }),
  };
}
