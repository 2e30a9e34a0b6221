/** Without a listener a signal ends the process at once, and what it has half written stays. */
import { ExitCode } from "./exit-code.ts";

/** The last one comes when a connection by ssh breaks. */
export const SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;

/** Until it is disposed of, `clear` is called when the process ends, also by a signal. */
export function clearAtEnd(clear: () => void): Disposable {
  const end = (signal: string) => {
    process.stderr.write(`kmmr: ended by ${signal}: nothing was made\n`);
    process.exit(ExitCode.failure);
  };
  process.once("exit", clear);
  for (const signal of SIGNALS) process.once(signal, end);
  return {
    [Symbol.dispose]: () => {
      process.off("exit", clear);
      for (const signal of SIGNALS) process.off(signal, end);
    },
  };
}
