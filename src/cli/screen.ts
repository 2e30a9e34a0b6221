/** Text for a terminal of 80 columns, once or again and again. */
import { setTimeout as delay } from "node:timers/promises";
import { Option } from "commander";
import type { OutputFormat } from "./output-option.ts";

const WIDTH = 80;
const WATCH_INTERVAL_MS = 2_000;
const CLEAR_SCREEN = "\x1b[H\x1b[J";

export interface ScreenOptions {
  readonly watch?: boolean;
  readonly output: OutputFormat;
}

/** `--watch`, for `show`. */
export function watchOption(): Option {
  return new Option("-w, --watch", "look again every two seconds, until you end it");
}

/** Prints what `look` gives; with `--watch` without end, on a terminal in the same place. */
export async function show(
  { watch = false, output }: ScreenOptions,
  look: () => Promise<string>,
): Promise<void> {
  const clear = watch && output === "table" && process.stdout.isTTY ? CLEAR_SCREEN : "";
  for (;;) {
    process.stdout.write(clear + (await look()));
    if (!watch) return;
    await delay(WATCH_INTERVAL_MS);
  }
}

/** In lines of 80 columns, those behind the first one indented. */
export function wrapped(text: string, indent = 0): string {
  const lines: string[] = [];
  let line = "";
  for (const word of text.split(/\s/)) {
    const width = lines.length === 0 ? WIDTH : WIDTH - indent;
    if (line !== "" && line.length + 1 + word.length > width) {
      lines.push(line);
      line = word;
    } else line = line === "" ? word : `${line} ${word}`;
  }
  return `${[...lines, line].join(`\n${" ".repeat(indent)}`)}\n`;
}
