import { BenchExit, UsageError } from "./options.ts";

/** Runs a bench with the command's arguments, and ends the process with its exit code, or that of what it throws. */
export async function runMain(main: (given: readonly string[]) => Promise<number>): Promise<never> {
  try {
    process.exitCode = await main(process.argv.slice(2));
  } catch (error) {
    process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n`);
    process.exitCode = error instanceof UsageError ? BenchExit.usage : BenchExit.failure;
  }
  process.exit();
}
