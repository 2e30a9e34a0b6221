import assert from "node:assert/strict";
import { test } from "node:test";
import type { Core } from "../consensus/core.ts";
import type { CertifiedCheckpoint, CheckpointCertificate } from "../consensus/messages.ts";
import { CheckpointOffers } from "./checkpoint-offers.ts";
import { passOnNewer } from "./passing-on.ts";

/** Member 0 offers an older checkpoint, the others a newer one by these signers. Gives the signers of each that member 0 is shown. */
function shownFor(...offered: readonly (readonly number[])[]): number[][] {
  const offers = new CheckpointOffers(2);
  for (const [from, signers] of [[], ...offered].entries()) {
    const cid = from === 0 ? 4 : 8;
    const signatures = signers.map((member) => ({ member, signature: new Uint8Array(64) }));
    const certificate = { cid, root: new Uint8Array(32), signatures };
    offers.add({
      from,
      certificate,
      decision: { cid, regency: 1, digest: new Uint8Array(32), accepts: [] },
      atMs: 0,
    });
  }
  const shown: number[][] = [];
  const core = {
    peers: new Array(7).fill({ decided: 8 }),
    checker: {
      checkpointRoot: () => true,
      decision: () => true,
      rootSignatures: ({ signatures }: CheckpointCertificate) => signatures,
    },
    send: (_to: number, { certificate }: CertifiedCheckpoint) =>
      shown.push(certificate.signatures.map(({ member }) => member)),
  };
  passOnNewer(core as unknown as Core, offers);
  return shown;
}

test("a checkpoint is passed on once, however many offer it", () => {
  assert.deepEqual(shownFor([1, 2, 3], [1, 2, 3], [3, 2]), [[1, 2, 3]]);
});

test("a liar that offers it with fewer signatures does not keep the others back", () => {
  assert.deepEqual(shownFor([1, 2, 3], [1, 2, 3, 4]), [
    [1, 2, 3],
    [1, 2, 3, 4],
  ]);
});
