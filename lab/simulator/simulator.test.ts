/** Whole runs: seeds without a violation, one seed always the same run, planted bugs found. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { test } from "node:test";
import { MUTANTS } from "../mutants/catalogue.ts";
import { BEHAVIOURS, makeBehaviour } from "./byzantine/catalogue.ts";
import { type OptionLimits, optionsOfSeed } from "./options.ts";
import { Simulation } from "./simulation.ts";
import { optionsOf, runTask } from "./work.ts";

const ORDINARY: OptionLimits = { byzantine: "mixed", mutant: "" };
const SEEDS = 20;
/** Seeds in which a mutant must show; each is found within the first few. */
const MUTANT_SEEDS = 20;

test(`${SEEDS} seeds, half of them with f Byzantine members, break no rule`, async () => {
  let decided = 0;
  let byzantine = 0;
  for (let seed = 1; seed <= SEEDS; seed++) {
    const result = await runTask({ seed, limits: ORDINARY, twice: false });
    assert.deepEqual(result.violations, [], `seed ${seed}: npm run simulate -- --seed ${seed} --trace`);
    decided += result.counts?.decided ?? 0;
    if (result.byzantineMembers > 0) byzantine++;
  }
  assert.equal(byzantine, SEEDS / 2);
  assert.ok(decided > 10 * SEEDS, `${decided} instances decided`);
});

test("members that lose their disks in turn break no rule, also while members change", async () => {
  for (const views of [false, true]) {
    const { violations, counts } = await runTask({
      seed: 5,
      limits: { ...ORDINARY, losses: true, views },
      twice: false,
    });
    assert.deepEqual(violations, []);
    assert.ok(counts!.faults["lost disk"]! >= 3, JSON.stringify(counts!.faults));
  }
});

test("a member that hears one other has checkpoints become stable, though a newer one comes before each answer", () => {
  const limits: OptionLimits = { byzantine: "on", mutant: "", rules: true };
  // The liar that this seed had when it found that.
  const behaviours = ["silentHelp", "forgedCertificates", "badSignature"] as const;
  const faulty = [{ member: 2, kind: "byzantine", behaviours, zeal: 1 }] as const;
  const options = { ...optionsOf({ seed: 5_044_698, limits }), faulty };
  assert.deepEqual(new Simulation(options).run().violations, []);
});

test("a late member gets a state that one correct member alone has, beside a liar that hands out nothing", () => {
  const drawn = optionsOf({ seed: 21_065_791, limits: { byzantine: "mixed", mutant: "", schemes: true } });
  assert.ok(drawn.scheme !== undefined);
  const found = { ...drawn, scheme: { ...drawn.scheme, name: "withheldCheckpoints" as const } };
  // The same world with other chances, so that a change elsewhere does not take the occasion away.
  for (const seed of [found.seed, found.seed + 2, found.seed + 3])
    assert.deepEqual(new Simulation({ ...found, seed, livenessMs: 15_000 }).run().violations, []);
});

test("leases that were due while a scheme left no quorum have their whole time again, and then end", () => {
  const drawn = optionsOf({ seed: 12_214_479, limits: { ...ORDINARY, rules: true } });
  // Which one the seed draws changes with each new scheme.
  assert.ok(drawn.scheme !== undefined);
  const options = { ...drawn, scheme: { ...drawn.scheme, name: "oldStops" as const } };
  assert.deepEqual(new Simulation(options).run().violations, []);
});

test("one seed is always the same run, and another seed another one", () => {
  const fingerprints = [41, 42].map((seed) => {
    const options = optionsOfSeed(seed, ORDINARY);
    const first = new Simulation(options).run();
    const second = new Simulation(options).run();
    assert.equal(first.fingerprint, second.fingerprint);
    assert.deepEqual(first.counts, second.counts);
    return first.fingerprint;
  });
  assert.notEqual(fingerprints[0], fingerprints[1]);
});

test("tracing a run does not change it", () => {
  const options = optionsOfSeed(43, ORDINARY);
  let lines = 0;
  const traced = new Simulation(options, { line: () => lines++ }).run();
  assert.equal(traced.fingerprint, new Simulation(options).run().fingerprint);
  assert.ok(lines > 1_000);
});

for (const mutant of ["quorumOneTooSmall", "acceptNotSynced"]) {
  test(`the mutant ${mutant} is found`, async () => {
    const limits: OptionLimits = { byzantine: "mixed", mutant };
    for (let seed = 1; seed <= MUTANT_SEEDS; seed++) {
      if ((await runTask({ seed, limits, twice: false })).violations.length > 0) return;
    }
    assert.fail(`not in ${MUTANT_SEEDS} seeds`);
  });
}

test("at most f members are faulty in any seed, and every second seed has f liars, or a disk put back in the place of one", () => {
  const seen = new Set<string>();
  const schemes = new Set<string>();
  for (let seed = 0; seed < 2_000; seed++) {
    const { n, faulty, leftDead, scheme } = optionsOfSeed(seed, ORDINARY);
    const f = Math.floor((n - 1) / 3);
    const members = new Set([...faulty.map(({ member }) => member), ...leftDead]);
    assert.equal(members.size, faulty.length + leftDead.length);
    assert.ok(members.size <= f, `seed ${seed}`);
    if (seed % 2 === 1) {
      const others = faulty.filter(({ kind }) => kind !== "byzantine");
      assert.equal(faulty.length, f);
      assert.ok(others.length < Math.min(2, f), `seed ${seed}`);
      for (const other of others) if (other.kind === "disk") seen.add(`${other.damage} disk of ${n}`);
      if (scheme !== undefined) schemes.add(scheme.name);
    }
    for (const member of faulty)
      if (member.kind === "byzantine") for (const b of member.behaviours) seen.add(b);
  }
  assert.deepEqual([...seen].sort(), [...BEHAVIOURS, "older disk of 7", "older disk of 10"].sort());
  assert.ok(schemes.has("delaying") && schemes.has("splitting"));
});

test("what a mutant's seeds look for exists", () => {
  for (const { name, focus } of MUTANTS) {
    for (const behaviour of focus.behaviours) assert.ok(makeBehaviour(behaviour), `${name}: ${behaviour}`);
    assert.equal(optionsOfSeed(1, { byzantine: "mixed", mutant: name }).n, focus.members ?? 4);
  }
});

test("--members is refused for ordinary seeds, which draw their size, and taken with --twins", () => {
  const main = join(import.meta.dirname, "main.ts");
  const simulate = (...more: string[]) =>
    spawnSync(process.execPath, [main, "--seeds", "0", "--members", "7", ...more], { encoding: "utf8" });
  const refused = simulate();
  assert.equal(refused.status, 2);
  assert.match(refused.stderr, /^--members goes with --siege or --twins/);
  const taken = simulate("--twins");
  assert.equal(taken.status, 0, taken.stderr);
  assert.match(taken.stdout, /--twins --members 7/);
});
