/** What `kmmr recover` learns from the masters that are left, of which one may lie. */
import { createHash } from "node:crypto";
import { equalBytes, fromByteString } from "../base/bytes.ts";
import { DecodeError } from "../base/codec.ts";
import { CallError, type EtcdClient } from "../client/etcd-client.ts";
import { decodeEvidence, isDissent, isProven, readEvidence, viewOf } from "../consensus/evidence.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { NodeHasher, NodeVerifier } from "../node/crypto.ts";
import { formatId, type Genesis, GenesisError } from "../node/genesis.ts";
import { LOST_DATA } from "../node/state-findings.ts";
import { followViews, type KnownView, proveViews } from "../node/view-chain.ts";
import { SETTINGS } from "../replica/settings.ts";
import { allEvidence } from "./all-evidence.ts";
import { CommandError } from "./exit-code.ts";
import { readChange } from "./read-change.ts";
import { readSnapshot } from "./save-snapshot.ts";
import { viewsOf } from "./signing.ts";
import { formatSize, printable } from "./table.ts";

/** A master that still has a state. */
interface Survivor {
  readonly client: EtcdClient;
  readonly name: string;
  readonly memberId: bigint | undefined;
  readonly lastExecuted: number;
  readonly lastDecided: number;
  readonly revision: number;
  readonly quotaBytes: number;
}

/** What the masters say of themselves. */
interface Found {
  /** The newest state first. */
  readonly survivors: readonly [Survivor, ...Survivor[]];
  /** Endpoints that answer reads. */
  readonly serving: readonly string[];
  readonly lostCount: number;
  /** A line for each endpoint of another cluster, which counts for nothing above. */
  readonly strangers: readonly string[];
}

/** Throws CommandError where none has a state. */
export async function askMasters(clients: readonly EtcdClient[], clusterId: bigint): Promise<Found> {
  const strangers: string[] = [];
  const serving: string[] = [];
  let lostCount = 0;
  const found = await Promise.all(
    clients.map(async (client): Promise<Survivor | string> => {
      try {
        const answer = await client.call(rpcs.status, {});
        const { errors = [], raftIndex = 0, raftAppliedIndex = 0, dbSizeQuota = 0, header } = answer;
        // A host that missed an earlier recovery has the old cluster, whose instances count higher.
        if (header?.cluster_id !== clusterId) {
          const line = `${client.endpoint} is of another cluster (${formatId(header?.cluster_id ?? 0n)}) than --cluster (${formatId(clusterId)})`;
          strangers.push(line);
          return `  ${line}`;
        }
        if (await client.serves()) serving.push(client.endpoint);
        if (errors.includes(LOST_DATA)) lostCount += 1;
        const reason = errors.find((error) => error === LOST_DATA || error.includes("CORRUPT"));
        if (reason !== undefined) return `  ${client.endpoint}: ${printable(reason)}`;
        return {
          client,
          name: client.endpoint,
          memberId: header?.member_id,
          lastExecuted: raftAppliedIndex,
          lastDecided: raftIndex,
          revision: header?.revision ?? 0,
          quotaBytes: dbSizeQuota,
        };
      } catch (error) {
        if (error instanceof CallError) return `  ${client.endpoint}: ${error.message}`;
        throw error;
      }
    }),
  );
  const [best, ...others] = found
    .filter((one) => typeof one !== "string")
    .sort((a, b) => b.lastExecuted - a.lastExecuted);
  if (best !== undefined) return { survivors: [best, ...others], serving, lostCount, strangers };
  throw new CommandError(
    ["no master that answers has a state: begin a new cluster with a backup (kmmr restore)", ...found].join(
      "\n",
    ),
  );
}

/** The chain that one master tells, and why it may never have come. Throws CommandError. */
async function viewToldBy({ client, name }: Survivor, genesis: Genesis) {
  let view: KnownView | undefined;
  try {
    const changes = await viewsOf(client, true);
    view = followViews(genesis, changes);
    return { name, view: proveViews(genesis, changes), doubt: undefined };
  } catch (error) {
    if (!(error instanceof CallError || error instanceof GenesisError)) throw error;
    if (view !== undefined) return { name, view, doubt: error.message };
    throw new CommandError(`${name}: ${error.message}\nIf --cluster is right, leave out this endpoint`);
  }
}

/**
 * Of all survivors: one that left out views would bring back masters and operators' keys that were taken away. A view without
 * witnesses never came, or came just before the loss: only the operator knows. Throws CommandError.
 */
export async function newestView(
  survivors: readonly Survivor[],
  genesis: Genesis,
  trustedViewId: number | undefined,
): Promise<KnownView> {
  const told = await Promise.all(survivors.map((one) => viewToldBy(one, genesis)));
  const { name, view, doubt } = told.reduce((a, b) => {
    const ahead = b.view.changes.length - a.view.changes.length;
    return ahead > 0 || (ahead === 0 && b.doubt === undefined) ? b : a;
  });
  const other = told.find((one) =>
    one.view.changes.some(({ change }, i) => !equalBytes(change, view.changes[i]!.change)),
  );
  if (other !== undefined) {
    throw new CommandError(
      `${name} and ${other.name} tell different histories of members and operators: one lies. Leave out its endpoint`,
    );
  }
  const { viewId } = view.membership;
  if (doubt === undefined || viewId === trustedViewId) return view;
  throw new CommandError(`${name}: ${doubt}
View ${viewId} was signed, and may never have come: ${printable(readChange(view.changes.at(-1)!.change).says)}
If you know that it came, add --trust-view ${viewId}. Else leave out this endpoint`);
}

/** Names of the masters against which any survivor has a proof that holds. */
export async function convictedMasters(
  survivors: readonly Pick<Survivor, "client">[],
  current: KnownView,
): Promise<string[]> {
  const crypto = { verifier: new NodeVerifier(), hasher: new NodeHasher() };
  const views = [...current.past, current.membership];
  const names = new Set<string>();
  for (const { client } of survivors) {
    try {
      const { convictions } = await allEvidence(client);
      for (const { evidence: bytes = "" } of convictions) {
        const evidence = decodeEvidence(fromByteString(bytes));
        const view = views.find(({ digest }) => equalBytes(digest, viewOf(evidence)));
        if (view === undefined || isDissent(evidence)) continue;
        const { member } = readEvidence(evidence, view);
        if (isProven(evidence, view, crypto)) names.add(view.members[member]!.name);
      }
    } catch (error) {
      if (!(error instanceof CallError || error instanceof DecodeError)) throw error;
    }
  }
  return [...names];
}

/** That which more than f of them name, or all. Throws CommandError where there is none. */
export function agreedQuota(survivors: readonly Survivor[], f: number): number {
  const { min, max } = SETTINGS.quotaBytes;
  const named = survivors.map(({ quotaBytes }) => quotaBytes).filter((bytes) => bytes >= min && bytes <= max);
  const needed = Math.min(f + 1, named.length);
  const agreed = named.find((bytes) => named.filter((other) => other === bytes).length >= needed);
  if (agreed !== undefined) return agreed;
  const words = survivors.map(({ name, quotaBytes }) => `  ${name}: ${formatSize(quotaBytes)}`);
  throw new CommandError(
    ["the masters do not agree on the quota: name it with --quota-mib", ...words].join("\n"),
  );
}

/** Those that hand out the very same file. What a master says of its hash says nothing of the file that it gave. */
export async function confirmersOf(
  stateHash: Uint8Array,
  sizeBytes: number,
  others: readonly Survivor[],
): Promise<string[]> {
  const names: string[] = [];
  for (const { client, name } of others) {
    const hash = createHash("sha256");
    try {
      await readSnapshot(client, sizeBytes, (bytes) => hash.update(bytes));
      if (hash.digest().equals(stateHash)) names.push(name);
    } catch (error) {
      if (!(error instanceof CallError)) throw error;
    }
  }
  return names;
}

/** Whether another master says that it holds the same, as far as both go; undefined where that cannot be said. */
export async function agrees(one: Survivor, other: Survivor): Promise<boolean | undefined> {
  try {
    const revision = Math.min(one.revision, other.revision);
    const [a, b] = await Promise.all(
      [one, other].map(({ client }) => client.call(rpcs.hashKv, { revision })),
    );
    return a!.compact_revision === b!.compact_revision ? a!.hash === b!.hash : undefined;
  } catch (error) {
    if (error instanceof CallError) return undefined;
    throw error;
  }
}
