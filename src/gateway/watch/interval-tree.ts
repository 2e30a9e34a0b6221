/**
 * Half-open key ranges in order of their start, each subtree knowing its furthest end: all ranges that hold a
 * key are found in about logarithmic time plus their number. A treap: priorities are random and nobody outside can
 * compute them, so that no choice of ranges makes it deep; and were it deep, no walk through it is recursive.
 */
import { randomFillSync } from "node:crypto";

/** A range [start, end); `end` undefined is unbounded. */
export interface Interval {
  readonly start: string;
  readonly end: string | undefined;
}

/** A part of a search compares so many bytes, which is about a millisecond. Each range counts for some, however short the key. */
const PART_BYTES = 4 * 1024 * 1024;
const RANGE_WORTH_BYTES = 512;
/** And for no more than this, however long, for each part finds its place anew. With the longest keys a part takes some 5 ms. */
const RANGE_WORTH_BYTES_MAX = PART_BYTES / 64;

type Child<T> = Node<T> | undefined;

interface Node<T> extends Interval {
  readonly value: T;
  readonly priority: number;
  left: Child<T>;
  right: Child<T>;
  /** The furthest end in this subtree. */
  furthest: string | undefined;
}

/** Where a node hangs: below its parent, or nowhere, which makes it the root. */
interface Place<T> {
  readonly parent: Child<T>;
  readonly side: "left" | "right";
}

function later(a: string | undefined, b: string | undefined): string | undefined {
  if (a === undefined || b === undefined) return undefined;
  return a > b ? a : b;
}

/** Order by start, then by end, unbounded last. */
function compare(a: Interval, start: string, end: string | undefined): number {
  if (a.start !== start) return a.start < start ? -1 : 1;
  if (a.end === end) return 0;
  if (a.end === undefined) return 1;
  if (end === undefined) return -1;
  return a.end < end ? -1 : 1;
}

/**
 * Sets the furthest ends of these nodes anew; each stands before those below it. Only for those whose end may have changed:
 * ends can be megabytes long, and differ in their last byte.
 */
function updateUpwards<T>(path: readonly Node<T>[]): void {
  for (let i = path.length - 1; i >= 0; i--) {
    const node = path[i]!;
    let furthest = node.end;
    if (node.left !== undefined) furthest = later(furthest, node.left.furthest);
    if (node.right !== undefined) furthest = later(furthest, node.right.furthest);
    node.furthest = furthest;
  }
}

const RANDOM_POOL = new Uint32Array(1024);
let randomAt = RANDOM_POOL.length;

function randomPriority(): number {
  if (randomAt === RANDOM_POOL.length) {
    randomFillSync(RANDOM_POOL);
    randomAt = 0;
  }
  return RANDOM_POOL[randomAt++]!;
}

export class IntervalTree<T> {
  readonly #priority: () => number;
  #root: Child<T>;
  #size = 0;

  /** `priority`: a number for each range that is added, which nobody can foresee. */
  constructor(priority: () => number = randomPriority) {
    this.#priority = priority;
  }

  get size(): number {
    return this.#size;
  }

  /** The value of exactly this range. */
  get(start: string, end: string | undefined): T | undefined {
    let node = this.#root;
    while (node !== undefined) {
      const order = compare(node, start, end);
      if (order === 0) return node.value;
      node = order < 0 ? node.right : node.left;
    }
    return undefined;
  }

  #hang(node: Child<T>, { parent, side }: Place<T>): void {
    if (parent === undefined) this.#root = node;
    else parent[side] = node;
  }

  /** Adds a range that is not there yet. */
  add(start: string, end: string | undefined, value: T): void {
    const priority = this.#priority();
    const added: Node<T> = { start, end, value, priority, left: undefined, right: undefined, furthest: end };
    let place: Place<T> = { parent: undefined, side: "left" };
    let node = this.#root;
    while (node !== undefined && node.priority >= priority) {
      node.furthest = later(node.furthest, end);
      place = { parent: node, side: compare(node, start, end) < 0 ? "right" : "left" };
      node = node[place.side];
    }
    this.#hang(added, place);
    const path = [added];
    // What hung there is split: ranges before the new one go to its left, those after it to its right.
    let before: Place<T> = { parent: added, side: "left" };
    let after: Place<T> = { parent: added, side: "right" };
    while (node !== undefined) {
      path.push(node);
      if (compare(node, start, end) < 0) {
        this.#hang(node, before);
        before = { parent: node, side: "right" };
        node = node.right;
      } else {
        this.#hang(node, after);
        after = { parent: node, side: "left" };
        node = node.left;
      }
    }
    this.#hang(undefined, before);
    this.#hang(undefined, after);
    updateUpwards(path);
    this.#size++;
  }

  /** Removes exactly this range, if it is there. */
  remove(start: string, end: string | undefined): void {
    const path: Node<T>[] = [];
    let place: Place<T> = { parent: undefined, side: "left" };
    let node = this.#root;
    while (node !== undefined) {
      const order = compare(node, start, end);
      if (order === 0) break;
      if (node.furthest === end) path.push(node);
      place = { parent: node, side: order < 0 ? "right" : "left" };
      node = node[place.side];
    }
    if (node === undefined) return;
    // Its two subtrees become one in its place.
    let { left, right } = node;
    while (left !== undefined && right !== undefined) {
      const upper: Node<T> = left.priority > right.priority ? left : right;
      this.#hang(upper, place);
      path.push(upper);
      if (upper === left) {
        place = { parent: upper, side: "right" };
        left = upper.right;
      } else {
        place = { parent: upper, side: "left" };
        right = upper.left;
      }
    }
    this.#hang(left ?? right, place);
    updateUpwards(path);
    this.#size--;
  }

  /**
   * Calls `visit` with the value of every range that holds the key, in the order of the ranges. Where that takes long it ends early, and gives
   * the `after` for the next part; the tree may change until then.
   */
  stab(key: string, visit: (value: T) => void, after?: Interval): Interval | undefined {
    /** Nodes whose left side is done or under way. */
    const open: Node<T>[] = [];
    let node = this.#root;
    for (let comparedBytes = 0; ;) {
      // Below a node whose furthest end is not behind the key nothing holds it.
      while (node !== undefined && (node.furthest === undefined || node.furthest > key)) {
        const isDone =
          comparedBytes === 0 && after !== undefined && compare(node, after.start, after.end) <= 0;
        if (!isDone) open.push(node);
        node = isDone ? node.right : node.left;
      }
      const next = open.pop();
      // All that is still open starts later.
      if (next === undefined || next.start > key) return undefined;
      if (next.end === undefined || next.end > key) visit(next.value);
      comparedBytes += Math.min(RANGE_WORTH_BYTES + key.length, RANGE_WORTH_BYTES_MAX);
      if (comparedBytes >= PART_BYTES) return { start: next.start, end: next.end };
      node = next.right;
    }
  }
}
