/** Answers that docs/etcd-compatibility.md says are not etcd's. Each rule excuses no more than is said there. */
import type { Answer } from "./client.ts";
import type { Message } from "./message.ts";
import type { CallName } from "./rpcs.ts";

/** Whether the two stores' answers to this request differ as they are known to, if at all. */
export function isNamedDifference(rpc: CallName, request: Message, left: Answer, right: Answer): boolean {
  switch (rpc) {
    case "hashKv":
      // After a compaction at revision 0 etcd takes the hash of that for the newest one.
      return left.ok && right.ok && left.message.hash_revision === undefined;
    case "downgrade":
      // Each store has its own reason; who may not ask is told the same by both.
      return [left, right].every((answer) => !answer.ok && /target version|older format/.test(answer.text));
    case "txn":
      // Without a login KmMR orders nothing; etcd asks for one only where a key is named.
      return left.ok && !right.ok && right.text.endsWith("user name is empty") && hasOnlyEmptyTxns(request);
    default:
      return false;
  }
}

function listOf(txn: Message, field: string): Message[] {
  return (txn[field] ?? []) as Message[];
}

function hasOnlyEmptyTxns(txn: Message): boolean {
  return listOf(txn, "success").length + listOf(txn, "failure").length > 0 && namesNoKey(txn);
}

function namesNoKey(txn: Message): boolean {
  return (
    listOf(txn, "compare").length === 0 &&
    [...listOf(txn, "success"), ...listOf(txn, "failure")].every(
      ({ request_txn: inner }) => inner !== undefined && namesNoKey(inner as Message),
    )
  );
}
