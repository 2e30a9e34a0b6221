/**
 * The tree of hashes (state-tree.ts) in memory. It never changes: a later one shares with it what has stayed the same, so that
 * several checkpoints cost little more than one, and one takes the place of another in no time.
 */
import { equalBytes } from "../base/bytes.ts";
import type { Hasher } from "../base/crypto.ts";
import { atOnce } from "../base/steps.ts";
import { LargeMap } from "./large-map.ts";
import { PackedNode } from "./packed-node.ts";
import { isRowChunk } from "./rows.ts";
import { type Child, encodeNode, NODE_CHILDREN, nodeOf, TOP_LEVEL, type Top } from "./state-tree.ts";

/** A leaf, or a node with its children, ascending. Nodes of the first level are `PackedNode`s. */
export interface Branch extends Child {
  readonly children?: readonly Branch[];
}

/** The nodes of the highest level, ascending. */
export type HashTree = readonly Branch[];

/** To sort or encode so many children is as much work as to hash a record. */
export const CHILDREN_PER_RECORD = 16;
/** How many there may be below one, by the levels in between. */
const SPANS = Array.from({ length: TOP_LEVEL + 1 }, (_, levels) => NODE_CHILDREN ** levels);

/** The node, or at level 0 the leaf, with this number. */
export function findIn(tree: HashTree, level: number, number: number): Branch | undefined {
  if (level === 0) return packedIn(tree, Math.floor(number / NODE_CHILDREN))?.child(number);
  let found = search(tree, Math.floor(number / SPANS[TOP_LEVEL - level]!));
  for (let above = TOP_LEVEL - level - 1; above >= 0 && found !== undefined; above--) {
    found = search(found.children!, Math.floor(number / SPANS[above]!));
  }
  return found;
}

function packedIn(tree: HashTree, number: number): PackedNode | undefined {
  return findIn(tree, 1, number) as PackedNode | undefined;
}

/** Whether both have the same hash, or neither is there. */
export function isSameLeaf(a: Child | undefined, b: Child | undefined): boolean {
  return a === undefined || b === undefined ? a === b : equalBytes(a.hash, b.hash);
}

/** Without unpacking them. */
export function childCountOf(branch: Branch): number {
  return branch instanceof PackedNode ? branch.childCount : (branch.children?.length ?? 0);
}

/** The canonical bytes of a node. */
export function encodeBranch(level: number, node: Branch): Uint8Array {
  return node instanceof PackedNode ? node.encode(level) : encodeNode(level, node.number, node.children!);
}

/** Whether the leaves of this node of the first level are of rows. No node has both kinds. */
function hasRowChunks({ number }: Branch): boolean {
  return isRowChunk(number * NODE_CHILDREN);
}

/** The leaves of all chunks of rows, ascending. */
export function* rowLeaves(tree: HashTree): Generator<Child, void> {
  for (const node of levelOf(tree, 1)) if (hasRowChunks(node)) yield* node.children!;
}

function search(branches: readonly Branch[], number: number): Branch | undefined {
  let [low, high] = [0, branches.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (branches[middle]!.number < number) low = middle + 1;
    else high = middle;
  }
  return branches[low]?.number === number ? branches[low] : undefined;
}

/** None where there is no such node. */
export function childrenOf(tree: HashTree, level: number, number: number): readonly Branch[] {
  return findIn(tree, level, number)?.children ?? [];
}

/** The leaves below the nodes of the first level from `first` on and before `end`. */
export function leavesBelow(tree: HashTree, first: number, end: number): Child[] {
  const leaves: Child[] = [];
  for (let node = first; node < end; node++) {
    for (const leaf of childrenOf(tree, 1, node)) leaves.push(leaf);
  }
  return leaves;
}

/** All nodes of a level, or all leaves, ascending. */
export function levelOf(tree: HashTree, level: number): readonly Branch[] {
  let branches = tree;
  for (let at = TOP_LEVEL; at > level; at--) branches = branches.flatMap(({ children }) => children!);
  return branches;
}

/** The lowest level that has no more nodes than one node may have children, and those: a manifest of a few KiB. */
export function topOf(tree: HashTree): Top {
  let nodes = tree;
  for (let level = TOP_LEVEL; level > 0; level--) {
    const count = nodes.reduce((sum, node) => sum + childCountOf(node), 0);
    if (count > NODE_CHILDREN) return { level, nodes };
    nodes = nodes.flatMap(({ children }) => children!);
  }
  return { level: 0, nodes };
}

/** The tree over these leaves, in any order. */
export function treeOf(hasher: Hasher, leaves: readonly Child[]): HashTree {
  return atOnce(changeTree(hasher, [], new Map(leaves.map((leaf) => [leaf.number, leaf]))));
}

/** The tree with other leaves, by their numbers; undefined takes one away. Each step yields its work, in records. */
export function* changeTree(
  hasher: Hasher,
  tree: HashTree,
  leaves: { keys(): Iterable<number>; get(chunk: number): Child | undefined },
): Generator<number, HashTree> {
  const byNode = new LargeMap<number, number[]>();
  let count = 0;
  for (const chunk of leaves.keys()) {
    const parent = Math.floor(chunk / NODE_CHILDREN);
    if (byNode.has(parent)) byNode.get(parent)!.push(chunk);
    else byNode.add(parent, [chunk]);
    if (++count % CHILDREN_PER_RECORD === 0) yield 1;
  }
  const nodes = new LargeMap<number, PackedNode | null>();
  for (const [number, chunks] of byNode) {
    const before = packedIn(tree, number);
    chunks.sort((a, b) => a - b);
    const node = PackedNode.changed(hasher, number, before, chunks, (chunk) => leaves.get(chunk));
    nodes.add(number, node ?? null);
    yield 1 + ((before?.childCount ?? 0) + chunks.length) / CHILDREN_PER_RECORD;
  }
  return yield* changeNodes(hasher, tree, nodes);
}

/** Nodes of one level by their numbers, null for one that goes. */
type ChangedNodes = Iterable<readonly [number, Branch | null]> & { has(number: number): boolean };

/** The same with other nodes of the first level. */
export function* changeNodes(
  hasher: Hasher,
  tree: HashTree,
  lowest: ChangedNodes,
): Generator<number, HashTree> {
  let changes = lowest;
  for (let level = 2; level <= TOP_LEVEL; level++) {
    const added = new LargeMap<number, Branch[]>();
    let count = 0;
    for (const [number, child] of changes) {
      const parent = Math.floor(number / NODE_CHILDREN);
      if (!added.has(parent)) added.add(parent, []);
      if (child !== null) added.get(parent)!.push(child);
      if (++count % CHILDREN_PER_RECORD === 0) yield 1;
    }
    const nodes = new LargeMap<number, Branch | null>();
    for (const [number, others] of added) {
      const before = childrenOf(tree, level, number);
      nodes.add(number, branchOf(hasher, level, number, merged(before, changes, others)));
      yield 1 + (before.length + others.length) / CHILDREN_PER_RECORD;
    }
    changes = nodes;
  }
  const highest = [...changes].flatMap(([, node]) => node ?? []);
  return merged(tree, changes, highest);
}

function merged(before: readonly Branch[], changes: ChangedNodes, added: Branch[]): Branch[] {
  const same = before.filter(({ number }) => !changes.has(number));
  return same.concat(added).sort((a, b) => a.number - b.number);
}

function branchOf(hasher: Hasher, level: number, number: number, children: Branch[]): Branch | null {
  if (children.length === 0) return null;
  const { sizeBytes, rowCount, hash } = nodeOf(hasher, number, children, encodeNode(level, number, children));
  return { number, sizeBytes, rowCount, hash, children };
}

/**
 * The nodes of a tree and its leaves of rows, each behind its level, that it does not share with another one that it was made from, or into.
 * A node comes before what is below it.
 */
export function* branchesNotIn(
  tree: readonly Branch[],
  other: readonly Branch[],
  level: number = TOP_LEVEL,
): Generator<readonly [level: number, branch: Branch], void> {
  for (const branch of tree) {
    const counterpart = search(other, branch.number);
    if (level === 0 ? isSameLeaf(counterpart, branch) : counterpart === branch) continue;
    yield [level, branch];
    if (level > 1 || (level === 1 && hasRowChunks(branch)))
      yield* branchesNotIn(branch.children!, counterpart?.children ?? [], level - 1);
  }
}
