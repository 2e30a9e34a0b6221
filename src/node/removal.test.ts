import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { freePorts } from "../cli/free-ports.ts";
import { until } from "../gateway/testing/fixture.ts";
import { wrapAnnouncement } from "../replica/envelope.ts";
import { Replica } from "../replica/replica.ts";
import { withSignature } from "../replica/signed-change.ts";
import { TestCluster } from "../replica/testing/cluster.ts";
import { change } from "../replica/testing/going-on.ts";
import { encodeViewChange } from "../replica/view-change.ts";
import { Links } from "../transport/links.ts";
import { loadConfig } from "./config.ts";
import { NodeSigner } from "./crypto.ts";
import { writeDeployment } from "./deployment.ts";
import { createLogger } from "./logger.ts";
import { Member } from "./member.ts";
import { checkFiles } from "./member-files.ts";
import { noteRemoval, wasToldRemoved } from "./removal.ts";
import { followViews, signatoriesFor } from "./view-chain.ts";

const logger = createLogger("error");

/** The fifth master of five, and what the others tell it when it is too far behind for the decisions that removed it. */
async function prepare(context: TestContext) {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-removal-"));
  context.after(() => rmSync(folder, { recursive: true }));
  const ports = await freePorts(10);
  const masters = [1, 2, 3, 4, 5].map((i) => ({
    ...{ name: `m${i}`, host: "127.0.0.1", listenHost: "127.0.0.1", clientListenHost: "127.0.0.1" },
    ...{ peerPort: ports[2 * i - 2]!, clientPort: ports[2 * i - 1]!, dataDir: "data" },
  }));
  const view = followViews(await writeDeployment(folder, { masters, clientTls: false }), []);
  const { clusterId, digest: previous } = view.membership;
  const next = encodeViewChange({
    ...view,
    clusterId,
    viewId: 2,
    previous,
    members: view.members.slice(0, 4),
  });
  const operator = new NodeSigner(readFileSync(join(folder, "operator/operator.key"), "utf8"));
  const unsigned = { change: next, signature: new Uint8Array(0) };
  const signed = withSignature(signatoriesFor(view, next), unsigned, 0, operator.sign(next));

  const fileOf = (number: number) => join(folder, `m${number + 1}`, "kmmr.yaml");
  const { peerHost: host, peerPort: port, tlsKeyFingerprint } = view.members[4]!;
  const announce = async (self: number) => {
    const links: Links = new Links({
      ...{ self, logger, listen: { host, port: 0 }, peers: [{ index: 4, host, port, tlsKeyFingerprint }] },
      tls: checkFiles(loadConfig(fileOf(self))).linkCredentials,
      ...{ onMessage: () => {}, onDown: () => {} },
      onUp: () => links.send(4, "bulk", wrapAnnouncement([signed])),
    });
    context.after(() => links.close());
    await links.listen();
  };
  const config = loadConfig(fileOf(4));
  const open = () => Member.open(config, fileOf(4), logger);
  /** Runs it until it answers no serializable read any more. */
  const learn = async () => {
    // As if it had executed something before it went away.
    context.mock.getter(Replica.prototype, "isWhole", () => true);
    const member = await open();
    const fatal = context.mock.fn();
    member.onFatal(fatal);
    try {
      await member.start();
      assert.ok(member.store !== undefined);
      await Promise.all([0, 1].map(announce));
      await until(() => member.store === undefined);
      assert.equal(fatal.mock.callCount(), 0);
    } finally {
      await member.stop();
    }
  };
  return { config, files: checkFiles(config), open, learn };
}

test("a master that was told of its removal answers no read after its next start either", async (context) => {
  const { config, files, open, learn } = await prepare(context);
  await learn();
  const member = await open();
  await member.start();
  const isRead = member.store !== undefined;
  await member.stop();
  assert.equal(isRead, false);
  assert.ok(!wasToldRemoved(config.dataDir, { ...files, self: 5 }), "another master in its folder");
});

test("each start names the mark, without which one that was lied to is a member again", async (context) => {
  const { open, learn } = await prepare(context);
  await learn();
  const warn = context.mock.method(logger, "warn");
  await (await open()).stop();
  const said = warn.mock.calls.find(({ arguments: [text] }) => text.includes("no member any more"));
  rmSync(String(said?.arguments[1]?.toldIn));
  const member = await open();
  const isRead = member.store !== undefined;
  await member.stop();
  assert.ok(isRead);
});

test("one that cannot keep that on its disk goes on refusing", async (context) => {
  const { config, learn } = await prepare(context);
  mkdirSync(join(config.dataDir, "removed.new"), { recursive: true });
  await learn();
});

test("one that has executed the end of its view gets no mark: after a crash it has to come there again", async (context) => {
  const { config, files } = await prepare(context);
  const cluster = new TestCluster(5);
  cluster.run(300);
  change(cluster, 0, [0, 1, 2, 3]);
  const { succession } = cluster.nodes[4]!;
  assert.ok(succession.isRemoved);
  mkdirSync(config.dataDir);
  noteRemoval(config.dataDir, files, succession, logger);
  assert.ok(!wasToldRemoved(config.dataDir, files));
});
