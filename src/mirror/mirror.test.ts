import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { NodeHasher } from "../node/crypto.ts";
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

test("a master goes on where no file is left to start its etcd with", async (context) => {
  const folder = mkdtempSync(join(tmpdir(), "kmmr-mirror-"));
  context.after(() => rmSync(folder, { recursive: true }));
  const script = `
    import { openSync } from "node:fs";
    import { EtcdProcess } from ${JSON.stringify(new URL("./etcd-process.ts", import.meta.url))};
    const { stdout } = process;
    try { for (;;) openSync("/dev/null"); } catch {}
    await new EtcdProcess("/bin/true", ${JSON.stringify(folder)}).start().catch((error) => stdout.write(error.message));`;
  const limited = 'ulimit -n 128 && exec "$0" --input-type=module -e "$1"';
  const { stdout } = await promisify(execFile)("sh", ["-c", limited, process.execPath, script]);
  assert.match(stdout, /EMFILE/);
});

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
