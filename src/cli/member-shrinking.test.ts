import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { toByteString } from "../base/bytes.ts";
import { writeDeployment } from "../node/deployment.ts";
import { followViews } from "../node/view-chain.ts";
import { currentView, operatorSigner, signMembers } from "./signing.ts";
import { master, masters } from "./testing/lying-masters.ts";

test("nothing is signed on top of a change from seven masters to six that nobody says has come", async (context) => {
  const cluster = mkdtempSync(join(tmpdir(), "kmmr-shrinking-"));
  context.after(() => rmSync(cluster, { recursive: true }));
  const seven = [1, 2, 3, 4, 5, 6, 7].map((i) => ({
    ...masters[0]!,
    name: `m${i}`,
    peerPort: 10_000 + i,
    clientPort: 11_000 + i,
  }));
  const genesis = await writeDeployment(cluster, { masters: seven, clientTls: false });
  const first = followViews(genesis, []);
  const { change, signature } = signMembers(
    operatorSigner({ cluster }),
    genesis,
    first,
    first.members.slice(1),
    undefined,
  );
  const changes = [{ change: toByteString(change), signature: toByteString(signature) }];
  const endpoints = await master(context, { views: ({ behind }) => (behind === 1 ? { changes } : {}) });
  await assert.rejects(currentView({ endpoints, timeout: 60_000 }, genesis), /view 2 is not proven/);
});
