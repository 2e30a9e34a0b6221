/** The operator's tools, where the first endpoint is a host that was taken over. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:http2";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, type TestContext, test } from "node:test";
import type { Command } from "commander";
import { toByteString } from "../base/bytes.ts";
import { EtcdClient } from "../client/etcd-client.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { kmmrRpcs } from "../gateway/messages/kmmr-api.ts";
import { decodeMessage, encodeFrame, type MessageType } from "../grpc/protobuf/message-type.ts";
import { writeDeployment } from "../node/deployment.ts";
import { followViews, signatoriesFor } from "../node/view-chain.ts";
import { encodeViewChange } from "../replica/view-change.ts";
import { executionCommand } from "./execution.ts";
import { ExitCode } from "./exit-code.ts";
import { memberCommand } from "./member.ts";
import { recoverCommand } from "./recover.ts";
import { operatorSigner, signedBy } from "./signing.ts";

const folder = mkdtempSync(join(tmpdir(), "kmmr-lying-"));
after(() => rmSync(folder, { recursive: true }));
const cluster = join(folder, "cluster");
const masters = [1, 2, 3, 4, 5].map((i) => ({
  ...{ name: `m${i}`, host: "127.0.0.1", listenHost: "127.0.0.1", clientListenHost: "127.0.0.1" },
  ...{ peerPort: 10_000 + i, clientPort: 11_000 + i, dataDir: "data" },
}));
const begin = followViews(await writeDeployment(cluster, { masters, clientTls: true }), []);

/** By the name of the call; a text is a refusal. */
type Answers = Record<string, (request: Record<string, unknown>) => object | string>;

async function master(context: TestContext, answers: Answers): Promise<string> {
  const all = [...Object.entries(rpcs), ...Object.entries(kmmrRpcs)];
  const server = createServer(async (request, response) => {
    const [name, rpc] = all.find(([, { path }]) => path === request.url)!;
    const asked = Buffer.concat(await request.toArray()).subarray(5);
    const answer = answers[name]?.(decodeMessage(rpc.request as MessageType, asked)) ?? {};
    if (typeof answer === "string")
      response.writeHead(200, { "grpc-status": 9, "grpc-message": answer }).end();
    else
      response
        .writeHead(200, { "grpc-status": 0 })
        .end(encodeFrame(rpc.response as MessageType, answer as never));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  context.after(() => void server.close());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Gives what it prints. */
async function run(
  context: TestContext,
  command: Command,
  args: string[],
  ...all: Answers[]
): Promise<string> {
  const endpoints = await Promise.all(all.map((answers) => master(context, answers)));
  context.mock.method(EtcdClient.prototype, "serves", async () => command.name() !== "recover");
  const log = context.mock.method(console, "log", () => {});
  await command.parseAsync([...args, "--cluster", cluster, "-e", endpoints.join()], { from: "user" });
  return log.mock.calls.map((call) => call.arguments[0]).join("\n");
}

function without(gone: string): Answers {
  const { clusterId, viewId, digest: previous } = begin.membership;
  const members = begin.members.filter(({ name }) => name !== gone);
  const change = encodeViewChange({ ...begin, clusterId, viewId: viewId + 1, previous, members });
  const { signature } = signedBy(operatorSigner({ cluster }), signatoriesFor(begin, change), { change });
  const changes = [{ change: toByteString(change), signature: toByteString(signature) }];
  return { views: ({ behind }) => (behind === 1 ? { changes } : {}) };
}

const AHEAD = { status: () => ({ raftAppliedIndex: 1 }) };

test("a recovery brings back nobody whose removal one master keeps quiet about", async (context) => {
  const out = join(folder, "quiet");
  await run(context, recoverCommand(), [out], AHEAD, without("m5"));
  assert.doesNotMatch(readFileSync(join(out, "genesis.json"), "utf8"), /"m5"/);
  await assert.rejects(
    run(context, recoverCommand(), [`${out}2`], without("m4"), without("m5")),
    /different histories/,
  );
});

test("a forged state is not confirmed by the hash that its forger names", async (context) => {
  const holding = (blob: string) => ({ snapshot: () => ({ blob }), hashKv: () => ({ hash: 7 }) });
  const recover = (blob: string) =>
    run(context, recoverCommand(), [join(folder, blob)], { ...AHEAD, ...holding(blob) }, holding("true"));
  assert.match(await recover("forged"), /NOT CONFIRMED/);
  assert.doesNotMatch(await recover("true"), /NOT CONFIRMED/);
});

test("a master that drops its own removal, and says that it is done, is found out", async (context) => {
  await assert.rejects(run(context, memberCommand(), ["remove", "m1"], {}, {}), {
    exitCode: ExitCode.unknown,
  });
  const honest: Answers = {
    changeMembers: () => {
      Object.assign(honest, without("m1"));
      return {};
    },
  };
  assert.match(
    await run(context, memberCommand(), ["remove", "m1"], honest, without("m1")),
    /no member any more/,
  );
});

test("a new master keeps its keys after a refusal: who refused has the signed change, and can have it done", async (context) => {
  await assert.rejects(
    run(context, memberCommand(), ["replace", "m2", "m6=10.0.0.6"], { changeMembers: () => "no" }),
    /: no/,
  );
  assert.ok(existsSync(join(cluster, "m6", "identity.key")));
});

test("no result is chosen by answering under the name of another master", async (context) => {
  const saying = (digit: string) => ({
    execution: () => ({ name: "m2", instance: 9, hash: digit.repeat(32), same: ["m3"], other: ["m1", "m4"] }),
  });
  await assert.rejects(
    run(context, executionCommand(), ["keep", "m2"], saying("0"), saying("1")),
    /several endpoints/,
  );
});

test("the text of a refusal neither paints on the terminal nor ends the process", async (context) => {
  for (const [text, message] of [
    ["%1B[2J%0Adone", "?[2J?done"],
    ["%", "%"],
  ] as const) {
    const client = new EtcdClient(await master(context, { status: () => text }), {}, 60_000);
    context.after(() => client.close());
    await assert.rejects(client.status(), { name: "CallError", message });
  }
});
