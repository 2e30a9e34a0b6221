import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { atOnce } from "../base/steps.ts";
import { NodeHasher } from "../node/crypto.ts";
import { branchesNotIn, changeTree, findIn, type HashTree, levelOf, topOf, treeOf } from "./hash-tree.ts";
import { FIRST_PART } from "./record-chunks.ts";
import { type Child, leafOf, NODE_CHILDREN, TOP_LEVEL } from "./state-tree.ts";

const hasher = new NodeHasher();
/** On both sides of the borders between nodes of all levels. */
const number = fc
  .tuple(fc.constantFrom(4, 2 ** 8, 2 ** 16, 2 ** 24, 2 ** 32, FIRST_PART), fc.integer({ min: -4, max: 4 }))
  .map(([border, distance]) => border + distance);
const change = fc.tuple(number, fc.option(fc.uint8Array({ minLength: 1, maxLength: 2 }), { freq: 2 }));

test("a tree that was changed is that of its leaves, the one before stays, and what differs is told", async () => {
  await fc.assert(
    fc.property(fc.array(fc.array(change, { maxLength: 30 }), { maxLength: 8 }), (rounds) => {
      const model = new Map<number, Child | undefined>();
      let tree: HashTree = [];
      for (const round of rounds) {
        const leaves = new Map(
          round.map(([at, bytes]) => [at, bytes ? leafOf(hasher, at, bytes) : undefined]),
        );
        const [before, copy] = [tree, JSON.stringify(tree)];
        tree = atOnce(changeTree(hasher, before, leaves));
        assert.equal(JSON.stringify(before), copy);
        for (const [at, leaf] of leaves) model.set(at, leaf);
        for (const [at, leaf] of model) assert.deepEqual(findIn(tree, 0, at), leaf);
        const all = [...model.values()].filter((leaf) => leaf !== undefined);
        assert.deepEqual(tree, treeOf(hasher, all));
        assert.deepEqual(
          levelOf(tree, 0),
          all.toSorted((a, b) => a.number - b.number),
        );
        const differing = [...branchesNotIn(before, tree), ...branchesNotIn(tree, before)];
        const told = new Set(differing.filter(([level]) => level === 1).map(([, node]) => node.number));
        const touched = [...leaves.keys()].map((at) => Math.floor(at / NODE_CHILDREN));
        const isOrWas = (node: number) => [before, tree].some((each) => findIn(each, 1, node) !== undefined);
        assert.deepEqual(told, new Set(touched.filter(isOrWas)));
      }
    }),
  );
});

test("the top is the lowest level that fits into one node", () => {
  const levelFor = (count: number, distance: number) => {
    const leaves = Array.from({ length: count }, (_, i) => leafOf(hasher, i * distance, Uint8Array.of(1)));
    return topOf(treeOf(hasher, leaves)).level;
  };
  assert.deepEqual([levelFor(0, 1), levelFor(256, 1), levelFor(257, 1), levelFor(257, 256)], [0, 0, 1, 2]);
  assert.equal(levelFor(257, NODE_CHILDREN ** (TOP_LEVEL - 1)), TOP_LEVEL);
});
