/** The chain of views in what a command prints for somebody who has the genesis alone, and no master to ask. */
import { setTimeout as delay } from "node:timers/promises";
import { z } from "zod";
import { fromHex, toHex } from "../base/bytes.ts";
import { SIGNATURE_SIZE_BYTES } from "../base/crypto.ts";
import { MAX_MEMBERS } from "../base/limits.ts";
import { CallError, type EtcdClient } from "../client/etcd-client.ts";
import { type Genesis, GenesisError } from "../node/genesis.ts";
import { proveViews } from "../node/view-chain.ts";
import type { WitnessedChange } from "../replica/witnesses.ts";
import { askEach, callAny } from "./call-any.ts";
import { CommandError } from "./exit-code.ts";
import { viewsOf } from "./signing.ts";
import type { TargetOptions } from "./target.ts";

/** Masters say of a view that it came as soon as it has. */
const WITNESSES_WAIT_MS = 5_000;
const ASK_AGAIN_MS = 200;

const hexBytes = z
  .string()
  .regex(/^([0-9a-f]{2})*$/)
  .transform((text) => fromHex(text)!);

/** As `--output json` has them; left out where the members are those of the genesis. */
export const viewsSchema = z
  .array(
    z.object({
      change: hexBytes,
      signature: hexBytes,
      witnesses: z.array(z.object({ member: z.int(), signature: hexBytes })).max(MAX_MEMBERS),
    }),
  )
  .optional();

/**
 * Waits until the masters have said of the newest view that it came.
 * @param isOld whether what a master knows that serves nobody is good enough
 */
async function witnessedViews(client: EtcdClient, isOld: boolean): Promise<WitnessedChange[]> {
  const deadlineMs = performance.now() + WITNESSES_WAIT_MS;
  for (;;) {
    const changes = await viewsOf(client, isOld);
    const unproven = changes.find(({ witnesses, neededWitnesses }) => witnesses.length < neededWitnesses);
    if (unproven === undefined) return changes;
    if (performance.now() > deadlineMs) {
      throw new CallError("too few masters have said yet that the members were changed: try again");
    }
    await delay(ASK_AGAIN_MS);
  }
}

/** The longest chain that any endpoint proves: one master may make views up, or keep quiet about some. */
export async function askProvenViews(options: TargetOptions, genesis: Genesis): Promise<WitnessedChange[]> {
  const { answers, problems } = await askEach(options, async (client) => {
    const changes = await witnessedViews(client, false);
    try {
      // The proof passes over spare witnesses, but a backup with a misshapen one could not be read.
      const { past } = proveViews(genesis, changes);
      const isSound = changes.every(
        ({ witnesses }, i) =>
          witnesses.length <= past[i]!.n &&
          witnesses.every(
            ({ member, signature }) =>
              past[i]!.members[member] !== undefined && signature.length === SIGNATURE_SIZE_BYTES,
          ),
      );
      if (isSound) return changes;
    } catch (error) {
      throw error instanceof GenesisError ? new CallError(error.message) : error;
    }
    throw new CallError("names witnesses of a view that there cannot be");
  });
  if (answers.size === 0) throw new CommandError(["no endpoint did it:", ...problems].join("\n"));
  return [...answers.values()].reduce((a, b) => (b.length > a.length ? b : a));
}

/** The chain as one master tells it, for `--output json`. */
export async function provenViews(
  options: TargetOptions,
  isOld = false,
): Promise<z.input<typeof viewsSchema>> {
  return callAny(options, "read", (client) => viewsToldBy(client, isOld));
}

/** The same of this master. */
export async function viewsToldBy(client: EtcdClient, isOld = false): Promise<z.input<typeof viewsSchema>> {
  const changes = await witnessedViews(client, isOld);
  return changes.length === 0 ? undefined : changes.map(documentOf);
}

function documentOf({ change, signature, witnesses }: WitnessedChange) {
  return {
    change: toHex(change),
    signature: toHex(signature),
    witnesses: witnesses.map((one) => ({ member: one.member, signature: toHex(one.signature) })),
  };
}
