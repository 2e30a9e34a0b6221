/** Counts calls by the version of the API that their clients name in the metadata `client-api-version`. */
import type { Sample } from "../../base/duration-histogram.ts";
import type { Method } from "./method.ts";

const UNKNOWN = "unknown";
/** A fixed list: a client that makes up versions can neither add series nor crowd out those of others. */
const VERSIONS: readonly string[] = [UNKNOWN, ...Array.from({ length: 20 }, (_, minor) => `3.${minor}`)];

export class ClientVersions {
  readonly #counts = new Map(VERSIONS.map((version) => [version, { unary: 0, stream: 0 }]));

  /** A version that is not in the list counts as none. */
  count(kind: Method["kind"], version = UNKNOWN): void {
    const counts = this.#counts.get(version) ?? this.#counts.get(UNKNOWN)!;
    if (kind === "unary") counts.unary++;
    else counts.stream++;
  }

  /** Only of those that have called, as in etcd. */
  samples(): Sample[] {
    return [...this.#counts].flatMap(([version, counts]) =>
      Object.entries(counts)
        .filter(([, value]) => value > 0)
        .map(([type, value]) => ({ labels: { client_api_version: version, type }, value })),
    );
  }
}
