/** Damaged Kubernetes objects, which all masters read while they execute under rules. Nothing may throw, and JSON says what `JSON.parse` says. */
import assert from "node:assert/strict";
import { toHex } from "../../src/base/bytes.ts";
import type { Prng } from "../../src/base/prng.ts";
import { isObjectNamed, labelsOf } from "../../src/store/kubernetes-object.ts";
import { damaged } from "./damage.ts";

const field = (number: number, bytes: string) => String.fromCharCode((number << 3) | 2, bytes.length) + bytes;
const LABEL = field(1, "site") + field(2, "east");
const METADATA = `${field(1, "own")}${field(3, "space")}\x38\x00${field(11, LABEL)}${field(12, field(1, "a"))}`;

/** All are named space/own. */
export const OBJECTS: readonly Buffer[] = [
  `k8s\0${field(1, field(2, "ConfigMap"))}${field(2, field(1, METADATA) + field(2, LABEL))}${field(3, "")}`,
  '{"metadata":{"name":"own","namespace":"space","labels":{"site":"east","a":""}}}',
  '{"kind":"\\"} ","spec":[{"metadata":1}],"metadata":{"annotations":{"site":"west"},"name":"own"}}\n',
].map((text) => Buffer.from(text, "latin1"));

interface Metadata {
  readonly name?: unknown;
  readonly labels?: { readonly site?: unknown };
  readonly annotations?: { readonly site?: unknown };
}

/** Undefined where it is no JSON, which no apiserver reads either. */
function metadataOf(bytes: Buffer): Metadata | undefined {
  try {
    return (JSON.parse(bytes.toString("latin1")) as { metadata?: Metadata }).metadata;
  } catch {
    return undefined;
  }
}

function check(bytes: Buffer): void {
  const [isNamed, labels] = [isObjectNamed(bytes, "space", "own"), labelsOf(bytes, ["site"])];
  const metadata = isNamed ? metadataOf(bytes) : undefined;
  if (metadata === undefined) return;
  assert.equal(metadata.name, "own");
  if (labels === undefined) return;
  const said = [metadata.labels?.site, metadata.annotations?.site].filter((value) => value !== undefined);
  assert.deepEqual(labels.map(({ value }) => value).sort(), said.sort());
}

/** Gives the readers so many objects, and returns that number. Throws with the object at the first fault. */
export function fuzzObjects(prng: Prng, rounds: number): number {
  for (let round = 0; round < rounds; round++) {
    const bytes = damaged(prng, prng.pick(OBJECTS));
    try {
      check(bytes);
    } catch (error) {
      throw new Error(`object of ${toHex(bytes)}`, { cause: error });
    }
  }
  return rounds;
}
