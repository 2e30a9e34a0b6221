/** Damage that is met while a state is gathered may be in that state: it is not mended by putting that in place. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { toByteString } from "../base/bytes.ts";
import { decodeMessage } from "../consensus/messages.ts";
import { FIRST_RULES } from "../node/genesis.ts";
import type { MemoryEngine } from "../storage/memory-engine.ts";
import { type EngineEntry, Table } from "../store/engine.ts";
import { put, readKey, TestCluster } from "./testing/cluster.ts";
import { assertGoesOn } from "./testing/going-on.ts";
import { transfers } from "./testing/transfers.ts";

const VICTIM = 2;
const KEYS = 1_000;
const EVERYTHING = [new Uint8Array(0), new Uint8Array(64).fill(255), 1e6] as const;

/** As storage/checked-rows.ts: a value that does not fit its checksum is counted once, and is as if it were not there. */
function rot(engine: MemoryEngine, table: Table, { key, value }: EngineEntry): void {
  const [get, range] = [engine.get.bind(engine), engine.range.bind(engine)];
  const counted = engine as { damagedCount: number };
  const isWhole = (found: Uint8Array | undefined) => {
    if (found === value) counted.damagedCount = 1;
    return found !== value;
  };
  engine.get = (...at) => (isWhole(get(...at)) ? get(...at) : undefined);
  engine.range = (of, from, to, limit, sizeMaxBytes) => {
    if (range(of, from, to, limit, sizeMaxBytes).every((row) => isWhole(row.value)))
      return range(of, from, to, limit, sizeMaxBytes);
    return range(of, from, to, limit + 1).filter((row) => row.value !== value);
  };
  engine.dropDamaged = () => {
    if (counted.damagedCount > 0 && get(table, key) === value) engine.delete(table, key);
  };
}

for (const which of ["is wrong", "is late", "restarts at once"]) {
  test(`a chunk that is damaged on its shelf is not left out of the state of a master that ${which}`, () => {
    const cluster = new TestCluster(4, { checkpointInstances: 16 }, [], undefined, FIRST_RULES);
    const victim = cluster.nodes[VICTIM]!;
    const write = (value: string) => {
      for (let key = 0; key < KEYS; key++) {
        cluster.submit(0, put(`key${key}.`, value));
        if (key % 16 === 0) cluster.run(10);
      }
      cluster.run(100);
    };
    cluster.run(300);
    write("old");
    cluster.run(1_000);
    if (which === "is wrong") {
      // Until all is written it finds no state.
      cluster.drop = (_, to, bytes) => to === VICTIM && decodeMessage(bytes).type === "checkpointCertificate";
      victim.replica.store.noteDamage();
      cluster.run(20);
    } else cluster.drop = (from, to) => from === VICTIM || to === VICTIM;
    write("new");

    // Between its arrival and that of the last one.
    let isRotten = false;
    cluster.drop = (_, to) => {
      if (isRotten || to !== VICTIM) return false;
      const staged = victim.engine.range(Table.meta, ...EVERYTHING).find(({ key, value }) => {
        return toByteString(key).includes("store/stage/") && /key900\..{0,8}new/s.test(toByteString(value));
      });
      if (staged !== undefined) rot(victim.engine, Table.meta, staged);
      isRotten = staged !== undefined;
      return false;
    };
    if (which === "restarts at once") {
      for (let ms = 0; ms < 5_000 && transfers(cluster, "done", VICTIM) === 0; ms++) cluster.run(1);
      cluster.kill(VICTIM);
      (victim.engine as { damagedCount: number }).damagedCount = 0;
      cluster.start(VICTIM);
    }
    for (let ms = 0; ms < 5_000; ms += 5) {
      const id = victim.replica.serving ? cluster.fence(VICTIM) : undefined;
      cluster.run(5);
      if (id !== undefined && cluster.results.get(id) === "fenced" && victim.replica.serving)
        assert.deepEqual(readKey(cluster, VICTIM, "key900."), [["new", 2]]);
    }
    assert.ok(isRotten && victim.replica.serving);
    assertGoesOn(cluster, VICTIM);
  });
}
