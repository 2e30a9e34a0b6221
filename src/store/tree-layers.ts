/**
 * The tree of hashes (state-tree.ts) as one whole layer and further ones that say only what differs from those below
 * them, so that several checkpoints cost little more than one.
 */
import type { Hasher } from "../base/crypto.ts";
import { type Child, encodeNode, NODE_CHILDREN, nodeOf, TOP_LEVEL, type Top } from "./state-tree.ts";

/** Leaves and nodes by level, then by number; undefined where there is nothing any more. */
export type Layer = readonly Map<number, Child | undefined>[];

const PLACES = Array.from({ length: NODE_CHILDREN }, (_, place) => place);

export function newLayer(leaves: Map<number, Child | undefined> = new Map()): Layer {
  const layer = [leaves];
  for (let level = 1; level <= TOP_LEVEL; level++) layer.push(new Map());
  return layer;
}

/** The children of a node, as seen through the layers, the newest last. */
export function childrenOf(layers: readonly Layer[], level: number, number: number): Child[] {
  const children: Child[] = [];
  for (const child of possibleChildren(layers, level, number)) {
    const found = findIn(layers, level - 1, child);
    if (found !== undefined) children.push(found);
  }
  return children;
}

/** Ascending. High levels have a handful of nodes, which are quicker to go through than all numbers that might be there. */
function possibleChildren(layers: readonly Layer[], level: number, number: number): number[] {
  const first = number * NODE_CHILDREN;
  const below = layers.map((layer) => layer[level - 1]!);
  if (below.some(({ size }) => size > NODE_CHILDREN)) return PLACES.map((place) => first + place);
  const named = new Set<number>();
  for (const nodes of below) {
    for (const child of nodes.keys()) if (child >= first && child < first + NODE_CHILDREN) named.add(child);
  }
  return [...named].sort((a, b) => a - b);
}

export function findIn(layers: readonly Layer[], level: number, number: number): Child | undefined {
  for (let i = layers.length - 1; i >= 0; i--) {
    const nodes = layers[i]![level]!;
    const found = nodes.get(number);
    if (found !== undefined || nodes.has(number)) return found;
  }
  return undefined;
}

export function leavesIn(layer: Layer): Child[] {
  return [...layer[0]!.values()].filter((leaf) => leaf !== undefined);
}

/** Fills the nodes above the leaves of the last layer. */
export function hashNodes(hasher: Hasher, layers: readonly Layer[]): void {
  const changed = layers.at(-1)!;
  for (let level = 1; level <= TOP_LEVEL; level++) {
    for (const number of parentsOf(changed[level - 1]!.keys())) {
      const children = childrenOf(layers, level, number);
      const node =
        children.length === 0
          ? undefined
          : nodeOf(hasher, number, children, encodeNode(level, number, children));
      changed[level]!.set(number, node);
    }
  }
}

/** The lowest level that has no more nodes than one node may have children, and those: a manifest of a few KiB. */
export function topOf(layers: readonly Layer[]): Top {
  const numbers = new Set<number>();
  for (const layer of layers) for (const number of layer[TOP_LEVEL]!.keys()) numbers.add(number);
  let nodes: Child[] = [];
  for (const number of [...numbers].sort((a, b) => a - b)) {
    const node = findIn(layers, TOP_LEVEL, number);
    if (node !== undefined) nodes.push(node);
  }
  for (let level = TOP_LEVEL; level > 0; level--) {
    const below: Child[] = [];
    for (const { number } of nodes) {
      for (const child of childrenOf(layers, level, number)) below.push(child);
      if (below.length > NODE_CHILDREN) return { level, nodes };
    }
    nodes = below;
  }
  return { level: 0, nodes };
}

/** Puts what a layer says into the one below it; where that is the lowest, what is gone is not remembered. */
export function mergeInto(below: Layer, above: Layer, isLowest: boolean): void {
  above.forEach((level, i) => {
    for (const [number, child] of level) {
      if (child === undefined && isLowest) below[i]!.delete(number);
      else below[i]!.set(number, child);
    }
  });
}

/** Numbers of the nodes above these leaves or nodes. */
export function parentsOf(numbers: Iterable<number>): Set<number> {
  const parents = new Set<number>();
  for (const number of numbers) parents.add(Math.floor(number / NODE_CHILDREN));
  return parents;
}
