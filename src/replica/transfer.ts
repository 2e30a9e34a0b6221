/** One transfer of a state, as far as it is (state-sync.ts). */
import type { CheckpointCertificate, DecisionCertificate } from "../consensus/messages.ts";
import type { StateInstaller, TransferRequest } from "../store/state-transfer.ts";

interface Asked {
  readonly member: number;
  readonly atMs: number;
}

export interface Transfer {
  /** Who showed the checkpoint. */
  readonly from: number;
  readonly certificate: CheckpointCertificate;
  readonly decision: DecisionCertificate;
  /** Whether more than f members offer it. */
  isShared: boolean;
  readonly installer: StateInstaller;
  /** Requests under way, by their bytes in hexadecimal. */
  readonly asked: Map<string, Asked>;
  /** Members that said that they do not have this checkpoint (any more), or lied about it. */
  readonly useless: Set<number>;
  /**
   * Members that left a request without an answer, also for the checkpoints whose place this one took. Where checkpoints come
   * faster than an answer is waited for, one silent member would else keep every transfer from its end.
   */
  readonly silent: Set<number>;
  /** Who sent the parts of a chunk that are here; -1 for several members, none of which is to blame then. */
  readonly suppliers: Map<number, number>;
  progressAtMs: number;
  /** When members that were of no use were last given another chance. */
  triedAtMs: number;
  /** There is nothing to ask for before more of the local state has been compared. */
  isComparing: boolean;
  /** The rest of putting the state in place, once all of it is here; none of it can be given up. */
  installing: Generator<boolean, Uint8Array> | undefined;
}

/** Notes who sent a part of a chunk. */
export function noteSupplier(transfer: Transfer, request: TransferRequest, from: number): void {
  if (request.type !== "chunkPart") return;
  const before = request.offsetBytes === 0 ? from : transfer.suppliers.get(request.chunk);
  transfer.suppliers.set(request.chunk, before === from ? from : -1);
}
