/**
 * `npm run fuzz:execution`: any operation, and bytes that nearly are one, executed by two stores that must agree;
 * and whole instances, with operations of the cluster and requests to all masters, by two members.
 * Exits with 1 at the first fault and prints the seed and the operations.
 */
import { parseArgs } from "node:util";
import { fuzzExecution } from "./execution-fuzzer.ts";
import { fuzzInstances } from "./instance-fuzzer.ts";

const USAGE = `usage: npm run fuzz:execution -- [options]
  --count N      operations (1000000)
  --seed N       the first seed, the others follow (1)`;
/** Operations of one seed: each begins with new stores. */
const PER_SEED = 100_000;
/** So many more are executed in whole instances. */
const INSTANCES_SHARE = 0.25;

const { values } = parseArgs({
  options: { count: { type: "string" }, seed: { type: "string" }, help: { type: "boolean" } },
});
const count = Number(values.count ?? 1_000_000);
const first = Number(values.seed ?? 1);
if (values.help === true) console.log(USAGE);
else if (!(Number.isSafeInteger(count) && Number.isSafeInteger(first) && count > 0 && first > 0)) {
  console.error(USAGE);
  process.exitCode = 2;
} else {
  for (let seed = first, done = 0; done < count && process.exitCode === undefined; seed++, done += PER_SEED) {
    const part = Math.min(PER_SEED, count - done);
    const fault = fuzzExecution(seed, part) ?? (await fuzzInstances(seed, INSTANCES_SHARE * part));
    if (fault === undefined) {
      console.log(`seed ${seed}: no fault`);
      continue;
    }
    console.error(`seed ${seed}: ${fault.what}\nthe batch:\n${fault.batch.join("\n")}`);
    process.exitCode = 1;
  }
}
