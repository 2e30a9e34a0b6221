/**
 * Most of a comparison's time is agreement, once for each write that goes alone. Writes that follow each other can share
 * one, and reads one fence: so the operations that were drawn are put in an order in which they do.
 */
import { isRead, type Operation, type SymbolicMessage } from "./operation.ts";

/** Far less than a frame of HTTP/2: a request of several frames could be overtaken by the next one. */
const SMALL_CHARACTERS = 4_000;

/** With which others an operation can be under way at once. */
export type Company = "writes" | "reads" | "none";

export function companyOf(operation: Operation): Company {
  if (isRead(operation)) return "reads";
  if (operation.kind !== "call") return "none";
  const { rpc, request } = operation;
  if (rpc === "txn" && partsOf(request).every((part) => "request_range" in part)) return "reads";
  if (!(rpc === "put" || rpc === "deleteRange" || (rpc === "txn" && mayWrite(request)))) return "none";
  const text = JSON.stringify(request);
  return text.length < SMALL_CHARACTERS && !text.includes('"$fill"') ? "writes" : "none";
}

function partsOf({ success = [], failure = [] }: SymbolicMessage): readonly SymbolicMessage[] {
  return [success, failure].flat() as SymbolicMessage[];
}

function mayWrite(txn: SymbolicMessage): boolean {
  return partsOf(txn).some(({ request_put, request_delete_range, request_txn }) =>
    request_txn === undefined
      ? (request_put ?? request_delete_range)
      : mayWrite(request_txn as SymbolicMessage),
  );
}

/**
 * The same operations without end: of each stretch first the writes, then the reads, then all others. Stretches have every
 * length from 1 to `stretchMax` in turn, so that there are also writes alone, and reads right behind them.
 */
export function* gathered(draw: () => Operation, stretchMax: number): Generator<Operation, never> {
  for (let length = 1; ; length = (length % stretchMax) + 1) {
    const stretch = Map.groupBy(Array.from({ length }, draw), companyOf);
    for (const company of ["writes", "reads", "none"] as const) yield* stretch.get(company) ?? [];
  }
}
