import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { NodeHasher } from "../node/crypto.ts";
import { withFilesLeft } from "../node/few-files.fixture.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { Store } from "../store/store.ts";
import { Mirror } from "./mirror.ts";

test("a master goes on where its etcd can write nothing", async (context) => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-mirror-"));
  context.after(() => rmSync(folder, { recursive: true }));
  // As where the disk is full, the system refuses the file.
  mkdirSync(join(folder, "snapshot.db"));
  const store = new Store({ engine: new MemoryEngine(), hasher: new NodeHasher() });
  const said = await new Promise<string>((resolve) => {
    const warn = (message: string) => resolve(message);
    const options = { program: join(folder, "none"), folder, store: () => store };
    const mirror = new Mirror({ ...options, logger: { info: () => {}, warn } });
    context.after(() => mirror.stop());
    mirror.start();
  });
  assert.equal(said, "the etcd beside this master does not follow");
});

// With one file left that of the process id can be written, but no pipe be made.
for (const left of [0, 1]) {
  test(`a master goes on where no file is left to start its etcd with: ${left} free`, async (context) => {
    const folder = mkdtempSync(join(tmpdir(), "kmmr-mirror-"));
    context.after(() => rmSync(folder, { recursive: true }));
    const start = `new loaded.EtcdProcess("/bin/true", ${JSON.stringify(folder)}).start()`;
    const said = await withFilesLeft(left, new URL("./etcd-process.ts", import.meta.url), start);
    assert.match(said, /EtcdProcessError: .* does not start: .*EMFILE/);
  });
}

test("log and metric tell of a copy that is behind, the log once, and not of one that is only busy", async (context) => {
  context.mock.timers.enable({ apis: ["setInterval"] });
  const said: string[] = [];
  const say = (message: string) => said.push(message.replace("the etcd beside this master ", ""));
  let store: Store | undefined;
  const mirror = new Mirror({
    program: "none",
    folder: tmpdir(),
    store: () => store,
    logger: { info: say, warn: say },
  });
  context.after(() => mirror.stop());
  mirror.start();
  /** There is a state only meanwhile, so that no etcd is started. */
  const look = (master: number, copy: number) => {
    store = { revision: master } as Store;
    Object.defineProperty(mirror, "revision", { value: copy, configurable: true });
    context.mock.timers.tick(30_000);
    const [sample] = mirror.metric.samples("");
    store = undefined;
    return [sample?.value, ...said.splice(0)];
  };
  assert.deepEqual(mirror.metric.samples(""), []);
  assert.deepEqual(look(100, 90), [10]);
  assert.deepEqual(look(200, 190), [10]);
  assert.deepEqual(look(300, 199), [101, "is behind"]);
  assert.deepEqual(look(400, 250), [150]);
  assert.deepEqual(look(400, 0), [400]);
  assert.deepEqual(look(500, 490), [10, "keeps up again"]);
  assert.deepEqual(look(480, 490), [0]);
  await mirror.stop();
  assert.deepEqual(look(900, 1), [899]);
});
