/** What one client does to the indexes of a master, by the number of its keys or by their choice. */
import { setTimeout as sleep } from "node:timers/promises";
import type { EtcdClient } from "../../src/client/etcd-client.ts";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { encodeFrame } from "../../src/grpc/protobuf/message-type.ts";
import { unanswered } from "../clusters/calls.ts";
import { type ClientAttack, connected, open, PUTS_MAX, streaming, written } from "./client-attacks.ts";
import { putOp, txnOf } from "./requests.ts";

const WATCHES = 12_000;
/** Transactions of small keys: two million keys stay within the data that measure.ts reckons with. */
const TRANSACTIONS_MAX = 2_000;

/** One transaction of keys without values; `at` makes them new ones. */
export function putSmallKeys(client: EtcdClient, at: number): Promise<unknown> {
  const ops = Array.from({ length: PUTS_MAX }, (_, i) => putOp(`s/${at}/${i}`, ""));
  return client.call(rpcs.txn, txnOf(ops, 25));
}

/** What the tree of watched ranges once gave the one that it was given as this one. */
function priorityOf(number: number): number {
  let z = Math.imul(number, 0x9e3779b9);
  z = Math.imul(z ^ (z >>> 16), 0x85ebca6b);
  z = Math.imul(z ^ (z >>> 13), 0xc2b2ae35);
  return (z ^ (z >>> 16)) >>> 0;
}

/** Watches to the end of all keys whose beginnings are in the order of those priorities: such a tree is a list. */
function chosenWatches(): Buffer {
  const numbers = Array.from({ length: WATCHES }, (_, i) => i + 1);
  const ranks = new Map(
    numbers.toSorted((a, b) => priorityOf(b) - priorityOf(a)).map((one, rank) => [one, rank]),
  );
  const keys = numbers.map((one) => `x${String(ranks.get(one)).padStart(5, "0")}`);
  return Buffer.concat(
    keys.map((key) => encodeFrame(rpcs.watch.request, { create_request: { key, range_end: "\0" } })),
  );
}

export const KEY_ATTACKS: readonly ClientAttack[] = [
  {
    name: "chosen-watches",
    what: "12,000 watches whose keys are chosen to make a tree deep, and puts that all of them see",
    run: (door) =>
      streaming(async (session) => {
        const stream = open(session, rpcs.watch.path);
        await written(stream, chosenWatches());
        const attacker = connected(door);
        while (!stream.closed) {
          await attacker.call(rpcs.put, { key: "zzz" }).catch(unanswered);
          await sleep(100);
        }
        attacker.close();
      })(door),
  },
  {
    name: "delete-all",
    what: "one DeleteRange over 200,000 small keys",
    async prepare(door) {
      const writer = connected(door);
      for (let at = 0; at * PUTS_MAX < 200_000; at++) await putSmallKeys(writer, at);
      writer.close();
    },
    async run(door) {
      const attacker = connected(door);
      for (;;) {
        await attacker
          .call(rpcs.deleteRange, { key: "s/", range_end: "s0", prev_kv: true })
          .catch(unanswered);
        await sleep(100);
      }
    },
  },
  {
    name: "small-keys",
    what: "new small keys as fast as they are taken, up to two million",
    async run(door) {
      const attacker = connected(door);
      for (let at = 0; at < TRANSACTIONS_MAX; at++) await putSmallKeys(attacker, at).catch(unanswered);
      for (;;) await sleep(1_000);
    },
  },
];
