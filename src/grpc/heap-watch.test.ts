import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import test from "node:test";
import { fullHeapBytes } from "./heap-watch.ts";
import { ClientMemory } from "./memory.ts";

const MIB = 2 ** 20;

/** A client whose connections keep four times what they count, beside a modest one, for twice as much as the heap has. */
const programOf = (hidden: string) => `
  import { watchHeap } from ${JSON.stringify(import.meta.resolve("./heap-watch.ts"))};
  import { ClientMemory } from ${JSON.stringify(import.meta.resolve("./memory.ts"))};
  const memory = new ClientMemory(1024 * ${MIB});
  if (process.argv[1] === "watched") watchHeap(memory);
  memory.connect("modest", () => process.exit(3)).add(8 * ${MIB});
  const kept = new Set();
  let mostKept = 0;
  for (let i = 0; i < 500; i++) {
    const hidden = ${hidden};
    kept.add(hidden);
    memory.connect("greedy", () => kept.delete(hidden)).add(${MIB});
    mostKept = Math.max(mostKept, kept.size);
    await new Promise(setImmediate);
  }
  console.log(4 * mostKept);
`;

const ONE_ARRAY = `new Array(${MIB} / 2).fill(i)`;
/** Each takes a page of 256 KiB for itself, and leaves half of it empty. */
const HALF_PAGES = "Array.from({ length: 16 }, () => Buffer.alloc(131_050, i).toString('latin1'))";

function run(how: string, hidden: string, ...moreFlags: string[]) {
  return runProgram(programOf(hidden), how, ...moreFlags);
}

function runProgram(program: string, how: string, ...moreFlags: string[]) {
  const flags = [
    "--max-old-space-size=1000",
    "--max-semi-space-size=16",
    "--input-type=module",
    ...moreFlags,
  ];
  // No core file of the one that dies.
  const shell = ["-c", 'ulimit -c 0; exec "$@"', "sh"];
  return spawnSync("sh", [...shell, process.execPath, ...flags, "--eval", program, how], {
    encoding: "utf8",
  });
}

test("a client that has more kept than is counted loses connections before the heap is full, and others do not", () => {
  assert.match(run("alone", ONE_ARRAY).stderr, /heap out of memory/);
  const { status, stderr } = run("watched", ONE_ARRAY);
  assert.equal(status, 0, stderr);
});

test("it does so also where no collection of the whole heap ends before the limit", () => {
  const { status, stdout, stderr } = run(
    "watched",
    ONE_ARRAY,
    "--initial-old-space-size=1000",
    "--no-incremental-marking",
  );
  assert.equal(status, 0, stderr);
  assert.ok(Number.parseInt(stdout, 10) < 955, `MiB of 1,000 that were kept at most: ${stdout}`);
});

test("and where what it keeps leaves the pages of the heap half empty", () => {
  const { status, stderr } = run("watched", HALF_PAGES);
  assert.equal(status, 0, stderr);
});

test("and where large objects come behind such pages", () => {
  const program = `
    import { watchHeap } from ${JSON.stringify(import.meta.resolve("./heap-watch.ts"))};
    import { ClientMemory } from ${JSON.stringify(import.meta.resolve("./memory.ts"))};
    const text = (length) => Buffer.alloc(length, 1).toString("latin1");
    const memory = new ClientMemory(1024 * ${MIB});
    const kept = Array.from({ length: 26 }, (_, i) => {
      memory.connect("greedy", () => (kept[i] = undefined)).add(100 * 2 * 131_050);
      return Array.from({ length: 100 }, () => text(131_050));
    });
    gc();
    watchHeap(memory);
    const keys = [];
    while (keys.length < 3_600) {
      keys.push(text(131_100));
      await new Promise(setImmediate);
    }
  `;
  const { status, stderr } = runProgram(program, "", "--expose-gc");
  assert.equal(status, 0, stderr);
});

test("large garbage beside half-empty pages costs nobody a connection", () => {
  const program = `
    import { watchHeap } from ${JSON.stringify(import.meta.resolve("./heap-watch.ts"))};
    import { ClientMemory } from ${JSON.stringify(import.meta.resolve("./memory.ts"))};
    const text = (length) => Buffer.alloc(length, 1).toString("latin1");
    const kept = Array.from({ length: 2_900 }, () => text(131_050));
    const memory = new ClientMemory(1024 * ${MIB});
    gc();
    watchHeap(memory);
    memory.connect("honest", () => process.exit(3)).add(48 * ${MIB});
    for (let i = 0; i < 1_000; i++) {
      kept[i % 40] = text(900_000);
      await new Promise(setImmediate);
    }
  `;
  const { status, stderr } = runProgram(program, "", "--expose-gc");
  assert.equal(status, 0, stderr);
});

test("garbage never makes a heap full sooner than what is alive would, however small it is", () => {
  for (let limitBytes = 512 * MIB; limitBytes <= 4096 * MIB; limitBytes += 64 * MIB)
    assert.ok(fullHeapBytes(limitBytes, false) >= fullHeapBytes(limitBytes, true), `${limitBytes / MIB} MiB`);
});

test("where clients hold little, a full heap is not their doing and costs them nothing", () => {
  const memory = new ClientMemory(1024 * MIB);
  memory.connect("apiserver", () => assert.fail("it was ended")).add(30 * MIB);
  memory.noteHeap(true);
});

test("who holds most pays, and two that hold alike pay alike; nobody pays with connections for requests", () => {
  const endedOf = (clients: Record<string, { heldMib: number; requestsMib: number }>) => {
    const memory = new ClientMemory(1024 * MIB);
    const ended = Object.entries(clients).map(([name, { heldMib, requestsMib }]) => {
      const counter = { count: 0 };
      for (let i = 0; i < 100; i++) {
        const connection = memory.connect(name, () => counter.count++);
        connection.add(Math.floor((heldMib * MIB) / 100));
        connection.addRequest(Math.floor((requestsMib * MIB) / 100));
      }
      return counter;
    });
    memory.noteHeap(true);
    return ended.map(({ count }) => count);
  };
  const apiserver = { heldMib: 40, requestsMib: 0 };
  const writer = { heldMib: 10, requestsMib: 150 };
  assert.deepEqual(endedOf({ writer }), [0]);
  assert.deepEqual(endedOf({ writer, other: { heldMib: 100, requestsMib: 0 } }), [0, 55]);
  assert.deepEqual(endedOf({ apiserver, other: { heldMib: 39, requestsMib: 0 } }), [51, 49]);
});

test("while the heap is nearly full, who has many requests on their way gets no more long ones in", () => {
  const memory = new ClientMemory(1024 * MIB);
  const [greedy, modest] = ["greedy", "modest"].map((name) => memory.connect(name, () => assert.fail()));
  greedy!.addRequest(100 * MIB);
  const roomOf = (isFull: boolean) => {
    memory.noteHeap(isFull);
    return [greedy!.hasRoomForRequest(MIB), greedy!.hasRoomForRequest(100), modest!.hasRoomForRequest(MIB)];
  };
  assert.deepEqual(roomOf(true), [false, true, true]);
  assert.deepEqual(roomOf(false), [true, true, true]);
});
