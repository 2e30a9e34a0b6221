/**
 * `npm run fuzz`: damaged messages for every parser of the client port and for those of peers, damaged files, and damaged HTTP/2
 * conversations for the client port, from seeds that are printed. Exits with 1 at the first fault.
 */
import { parseArgs } from "node:util";
import { Prng } from "../../src/base/prng.ts";
import { Gateway } from "../../src/gateway/gateway.ts";
import { LocalBackend } from "../../src/gateway/testing/local-backend.ts";
import { fuzzConnection, fuzzParsers } from "./door.ts";
import { fuzzTexts } from "./door-texts.ts";
import { fuzzFiles } from "./files.ts";
import { fuzzFrames } from "./frames.ts";
import { fuzzObjects } from "./objects.ts";
import { fuzzPeerParsers } from "./peer-parsers.ts";
import { fuzzRulesTexts } from "./rules-texts.ts";

const USAGE = `usage: npm run fuzz -- [options]
  --seconds N    how long (60)
  --seed N       the first seed, the others follow (1)`;
const FUZZERS = [fuzzParsers, fuzzPeerParsers, fuzzTexts, fuzzFrames, fuzzRulesTexts, fuzzObjects, fuzzFiles];
const PARSER_ROUNDS = 5_000;
const CONNECTIONS = 50;

async function fuzz(seconds: number, firstSeed: number): Promise<number> {
  const faults: object[] = [];
  const gateway = new Gateway({
    backend: new LocalBackend(),
    listen: { host: "127.0.0.1", port: 0 },
    logger: { warn() {}, error: (details) => void faults.push(details) },
  });
  const { port } = await gateway.listen();
  const untilMs = performance.now() + seconds * 1000;
  let inputs = 0;
  let seed = firstSeed;
  try {
    for (; performance.now() < untilMs && faults.length === 0; seed++) {
      const prng = new Prng(seed);
      for (const fuzzer of FUZZERS) inputs += await fuzzer(prng, PARSER_ROUNDS);
      await Promise.all(Array.from({ length: CONNECTIONS }, () => fuzzConnection(prng, port)));
    }
  } catch (error) {
    faults.push({ err: error });
  }
  await gateway.close();
  if (faults.length === 0) {
    console.log(`no fault in ${inputs} inputs, with the seeds ${firstSeed} to ${seed - 1}`);
    return 0;
  }
  console.error(`seed ${seed}, or the one before it:`, ...faults.slice(0, 3));
  return 1;
}

function readNumber(text: string | undefined, otherwise: number): number | undefined {
  const value = Number(text ?? otherwise);
  return Number.isSafeInteger(value) && value > 0 ? value : undefined;
}

const { values } = parseArgs({
  options: { seconds: { type: "string" }, seed: { type: "string" }, help: { type: "boolean" } },
});
const seconds = readNumber(values.seconds, 60);
const seed = readNumber(values.seed, 1);
if (values.help === true) console.log(USAGE);
else if (seconds === undefined || seed === undefined) {
  console.error(USAGE);
  process.exitCode = 2;
} else process.exitCode = await fuzz(seconds, seed);
