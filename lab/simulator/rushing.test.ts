/** Liars that rush: in which seeds they do, and that they really are first. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Prng } from "../../src/base/prng.ts";
import { Cluster } from "./cluster.ts";
import type { OptionLimits, SimulationOptions } from "./options.ts";
import { quietOptions } from "./siege.ts";
import { withViews } from "./views.ts";
import { optionsOf } from "./work.ts";

const SCHEMES: OptionLimits = { byzantine: "mixed", mutant: "", schemes: true };
const LIAR = 3;
const SLOW_MS = 50;

test("with --schemes every seed has one, the adaptive ones among them, and with views the liars rush", () => {
  const names = new Set<string>();
  for (let seed = 1; seed <= 200; seed++) {
    const { scheme } = optionsOf({ seed, limits: SCHEMES });
    assert.ok(scheme, `seed ${seed}`);
    names.add(scheme.name);
    assert.equal(optionsOf({ seed, limits: { ...SCHEMES, views: true } }).rushFromMs, scheme.fromMs);
  }
  for (const name of ["adaptive", "delaying", "splitting"]) assert.ok(names.has(name), name);
});

/** What has arrived, and whose disk has synced, long before a slow link or disk is done. */
function earlyOnes(options: SimulationOptions): { readonly links: string[]; readonly disks: number[] } {
  const nothing = () => {};
  const observer = { started: nothing, stopped: nothing, trace: nothing, sent: nothing, changed: nothing };
  const links = new Set<string>();
  const cluster = new Cluster(
    options,
    new Prng(1),
    { ...observer, invariant: nothing, line: nothing },
    (to, from) => links.add([from, to].sort().join("-")),
  );
  const hosts = cluster.hosts.slice(0, options.n);
  cluster.planScheme();
  cluster.scheduler.at(1, () => {
    for (const host of hosts) host.start();
  });
  cluster.scheduler.run(SLOW_MS, () => false);
  const disks = hosts.filter(({ log }) => log.durableSequence > 0).map(({ member }) => member);
  return { links: [...links].sort(), disks };
}

test("a rushing liar hears and is heard before anybody else, and waits for no disk", () => {
  const quiet = quietOptions(4, 1);
  const slow: SimulationOptions = {
    ...quiet,
    faulty: [{ member: LIAR, kind: "byzantine", behaviours: [], zeal: 1 }],
    network: { ...quiet.network, delayMinMs: 2 * SLOW_MS, noticeDelayMs: 0 },
    disk: { ...quiet.disk, syncMinMs: 2 * SLOW_MS },
  };
  assert.deepEqual(earlyOnes(slow), { links: [], disks: [] });
  const scheming: SimulationOptions = { ...slow, scheme: { name: "adaptive", fromMs: 0, filledKeys: 0 } };
  for (const options of [scheming, withViews(scheming)]) {
    assert.deepEqual(earlyOnes(options), { links: ["0-3", "1-3", "2-3"], disks: [LIAR] });
  }
});
