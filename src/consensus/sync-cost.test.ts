/** What a lying leader can make the others check with one SYNC. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { MAX_CLAIMS, MAX_MEMBERS } from "../base/limits.ts";
import { testVerifier } from "../replica/testing/cluster.ts";
import { Solo } from "../replica/testing/solo.ts";

test("a SYNC that repeats one long report is refused before any report is checked", (t) => {
  const solo = new Solo();
  const { forge } = solo;
  const leader = forge.membership.leaderOf(2);
  // Old WRITEs of a correct member, which anybody may keep, make true claims.
  const claims = Array.from({ length: MAX_CLAIMS }, (_, i) =>
    forge.claim([0, leader], 1, i + 1, new Uint8Array(32)),
  );
  const report = [leader, forge.stopData(leader, 2, { claims })] as const;
  const sync = forge.sync(forge.authority(2, [0, 1, 2]), new Array(MAX_MEMBERS).fill(report));
  const verify = t.mock.method(testVerifier, "verify");
  solo.receive(leader, sync);
  assert.ok(solo.traces.some((event) => event.kind === "stop" && event.reason === "unsound SYNC"));
  assert.ok(verify.mock.callCount() < MAX_CLAIMS, `${verify.mock.callCount()} signatures were checked`);
});

test("a SYNC that is taken costs its sender nothing, however liars have padded their reports", () => {
  const n = 25;
  const solo = new Solo({ n, self: n - 1 });
  const { forge } = solo;
  const { f, quorum } = forge.membership;
  const leader = forge.membership.leaderOf(2);
  const all = Array.from({ length: n }, (_, member) => member);
  // Signatures that are none come first, so that all have to be checked.
  const claims = Array.from({ length: MAX_CLAIMS }, (_, i) => {
    const claim = forge.claim(all, 1, i + 1, new Uint8Array(32));
    const writes = claim.writes.map((write, at) =>
      at < n - f - 1 ? { ...write, signature: new Uint8Array(64) } : write,
    );
    return { ...claim, writes };
  });
  const isLiar = (member: number) => member > leader && member <= leader + f;
  const reports = all.map(
    (member) => [member, forge.stopData(member, 2, isLiar(member) ? { claims } : {})] as const,
  );
  solo.receive(leader, forge.sync(forge.authority(2, all.slice(0, quorum)), reports));
  solo.forget();
  solo.receive(leader, { type: "authorityRequest", regency: 2 });
  assert.ok(solo.sent.some(({ to, message }) => to === leader && message.type === "sync"));
});

test("of the unsound SYNCs that members pass on in a regency, only the first is looked into", (t) => {
  const solo = new Solo();
  const { forge } = solo;
  const claims = Array.from({ length: MAX_CLAIMS }, (_, i) =>
    forge.claim([0, 1], 1, i + 1, new Uint8Array(32)),
  );
  const [first, second] = [3, 4].map((wrongRegency) =>
    forge.sync(forge.authority(2, [0, 1, 2]), [
      [0, forge.stopData(0, 2, { claims })],
      [1, forge.stopData(1, 2, { claims })],
      [2, forge.stopData(2, wrongRegency)],
    ]),
  );
  solo.receive(1, first!);
  assert.deepEqual(solo.accusations, ["unsound SYNC"]);
  const verify = t.mock.method(testVerifier, "verify");
  solo.receive(2, first!);
  assert.equal(verify.mock.callCount(), 0);
  solo.receive(2, second!);
  assert.ok(verify.mock.callCount() < 2 * MAX_CLAIMS, `${verify.mock.callCount()} signatures were checked`);
});
