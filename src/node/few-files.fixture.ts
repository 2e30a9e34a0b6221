/** For tests: a process that may open hardly any more files. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";

/**
 * What `expression`, which sees the exports of `module` as `loaded`, gives or throws there, as text. With `freeFiles()` it ends the want.
 * Rejects if the process fails.
 */
export async function withFilesLeft(count: number, module: URL, expression: string): Promise<string> {
  const script = `
    import { closeSync, openSync } from "node:fs";
    import * as loaded from ${JSON.stringify(module)};
    const { stdout } = process;
    const files = [];
    try { for (;;) files.push(openSync("/dev/null")); } catch {}
    for (const file of files.slice(0, ${count})) closeSync(file);
    const freeFiles = () => files.slice(${count}).forEach((file) => closeSync(file));
    stdout.write(await (${expression}).then(JSON.stringify, String));`;
  const limited = 'ulimit -n 128 && exec "$0" --input-type=module -e "$1"';
  return (await promisify(execFile)("sh", ["-c", limited, process.execPath, script])).stdout;
}
