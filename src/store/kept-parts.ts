/**
 * The parts of checkpoints that cannot be read from the state later on, as rows of the meta table: the nodes of the tree of hashes,
 * and the chunks of rows that change in place.
 *
 * A part lies under its place and its hash. So those of a checkpoint are written ahead, some at a time, beside those of the one that
 * is kept; and a crash leaves at worst some that nobody needs. All steps here yield their work, in records, and end no unit.
 */

import { equalBytes, readU53 } from "../base/bytes.ts";
import { DecodeError, Writer } from "../base/codec.ts";
import { DIGEST_SIZE_BYTES, type Hasher } from "../base/crypto.ts";
import { storedEntries } from "./chunk-reader.ts";
import { type Engine, Table } from "./engine.ts";
import {
  type Branch,
  branchesNotIn,
  CHILDREN_PER_RECORD,
  childCountOf,
  encodeBranch,
  findIn,
  type HashTree,
} from "./hash-tree.ts";
import { metaKey } from "./meta-keys.ts";
import { PackedNode } from "./packed-node.ts";
import { BYTES_PER_RECORD, type Child, decodeNode, nodeOf, TOP_LEVEL } from "./state-tree.ts";

const NAME = metaKey("store/part/").subarray(4);
/** Level, number, hash. */
const PLACE_SIZE_BYTES = 1 + 8 + DIGEST_SIZE_BYTES;
/** As all keys of that table it has its length in front. */
const PREFIX = new Writer(32)
  .u32(NAME.length + PLACE_SIZE_BYTES)
  .raw(NAME)
  .finish();
/** To put a row, or to delete it, is as much work as to hash so many records. */
const RECORDS_PER_ROW = 2;

/** Of a node, or at level 0 of a chunk of rows. */
export type PartName = Pick<Child, "number" | "hash">;
type IsNeeded = (level: number, part: PartName) => boolean;

function keyOf(level: number, { number, hash }: Child): Uint8Array {
  return new Writer(PREFIX.length + PLACE_SIZE_BYTES).raw(PREFIX).u8(level).u53(number).raw(hash).finish();
}

/** Whether a tree has this node or leaf. */
export function hasPart(tree: HashTree, level: number, { number, hash }: PartName): boolean {
  const found = level <= TOP_LEVEL ? findIn(tree, level, number) : undefined;
  return found !== undefined && equalBytes(found.hash, hash);
}

/** Keeps a chunk of rows as a checkpoint has it; gives how much work that was. */
export function putKeptRows(engine: Engine, leaf: Child, bytes: Uint8Array): number {
  engine.put(Table.meta, keyOf(0, leaf), bytes);
  return RECORDS_PER_ROW + bytes.length / BYTES_PER_RECORD;
}

/** Not checked against the leaf. */
export function keptRows(engine: Engine, leaf: Child): Uint8Array | undefined {
  return engine.get(Table.meta, keyOf(0, leaf));
}

/** Keeps the nodes of a tree, but for those that it shares with one whose nodes are there. */
export function* putNodes(engine: Engine, tree: HashTree, there: HashTree): Generator<number, void> {
  for (const [level, node] of branchesNotIn(tree, there)) {
    if (level === 0) continue;
    engine.put(Table.meta, keyOf(level, node), encodeBranch(level, node));
    yield RECORDS_PER_ROW + childCountOf(node) / CHILDREN_PER_RECORD;
  }
}

/** These nodes with all that is below them. Throws DecodeError where one is missing, or is not what the one above says. */
export function* readNodes(
  engine: Engine,
  hasher: Hasher,
  level: number,
  nodes: readonly Child[],
): Generator<number, readonly Branch[]> {
  const branches: Branch[] = [];
  for (const node of nodes) {
    const { number, sizeBytes, rowCount, hash } = node;
    const bytes = engine.get(Table.meta, keyOf(level, node));
    if (bytes === undefined) throw new DecodeError("a node is missing");
    const below = decodeNode(level, number, bytes);
    const found = nodeOf(hasher, number, below, bytes);
    if (!equalBytes(found.hash, hash) || found.sizeBytes !== sizeBytes || found.rowCount !== rowCount) {
      throw new DecodeError("a node does not fit the one above");
    }
    yield RECORDS_PER_ROW + below.length / CHILDREN_PER_RECORD;
    if (level === 1) {
      branches.push(PackedNode.of(node, bytes, below.length));
      continue;
    }
    const children = yield* readNodes(engine, hasher, level - 1, below);
    branches.push({ number, sizeBytes, rowCount, hash, children });
  }
  return branches;
}

/** Removes the parts of checkpoints that are given up. */
export class PartRemoval {
  readonly #engine: Engine;
  readonly #isNeeded: IsNeeded;
  #waiting: ReturnType<typeof branchesNotIn>[] = [];

  /** @param isNeeded is asked when a part is about to go */
  constructor(engine: Engine, isNeeded: IsNeeded) {
    this.#engine = engine;
    this.#isNeeded = isNeeded;
  }

  get isDue(): boolean {
    return this.#waiting.length > 0;
  }

  /** A checkpoint is given up. What it shares with the next one goes with that. */
  add(tree: HashTree, next: HashTree): void {
    if (tree.length > 0) this.#waiting.push(branchesNotIn(tree, next));
  }

  /** Gives what is left of the budget, in records. */
  work(budget: number): number {
    let left = budget;
    while (left > 0 && this.isDue) {
      const { done, value } = this.#waiting[0]!.next();
      if (done === true) this.#waiting.shift();
      else left -= this.#remove(...value);
    }
    return left;
  }

  #remove(level: number, part: Branch): number {
    if (!this.#isNeeded(level, part)) this.#engine.delete(Table.meta, keyOf(level, part));
    return RECORDS_PER_ROW + childCountOf(part) / CHILDREN_PER_RECORD;
  }

  clear(): void {
    this.#waiting = [];
  }
}

/** Goes through all parts that there are, and removes those that are not needed. */
export function* sweepParts(engine: Engine, isNeeded: IsNeeded): Generator<number, void> {
  const end = PREFIX.with(-1, PREFIX.at(-1)! + 1);
  for (const entries of storedEntries(engine, Table.meta, PREFIX, end)) {
    for (const { key, value } of entries) {
      const place = key.subarray(PREFIX.length);
      const stays =
        place.length === PLACE_SIZE_BYTES &&
        isNeeded(place[0]!, { number: readU53(place, 1), hash: place.subarray(9) });
      if (!stays) engine.delete(Table.meta, key);
      yield RECORDS_PER_ROW + value.length / BYTES_PER_RECORD;
    }
  }
}
