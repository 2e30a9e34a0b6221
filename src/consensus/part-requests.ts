/** The question for a part of the instance in progress. When it is asked say missing-parts.ts, left-out.ts and lone-voters.ts. */
import { toByteString } from "../base/bytes.ts";
import type { Core } from "./core.ts";

/** Asks a member for a value of the instance in progress, or for those of its bodies that are not here. */
export function askForParts(core: Core, member: number, digestKey: string): void {
  const { cid, values, bodies } = core.instance;
  const kept = values.get(digestKey);
  if (kept === undefined) {
    const digest = Uint8Array.from(digestKey, (c) => c.charCodeAt(0));
    core.send(member, { type: "valueRequest", cid, digest });
    return;
  }
  const digests = kept.value.bundles
    .map((reference) => reference.digest)
    .filter((digest) => !bodies.has(toByteString(digest)));
  if (digests.length > 0) core.send(member, { type: "bundleRequest", digests });
}
