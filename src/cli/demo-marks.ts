/** What stands out in what a demo says, on a terminal as in the picture of one. */

export type Mark = "bad" | "good";

const MARKS: readonly (readonly [RegExp, Mark])[] = [
  [/no two agree|lies: .*|m\d says .*|nothing is promised.*|m\d differs\b|no write was answered/g, "bad"],
  [/was caught by m\d|(m\d[^:;]*|all \d+) agree\b|writes went on|and mended it/g, "good"],
];

export interface MarkedPart {
  readonly text: string;
  readonly mark: Mark | undefined;
}

/** The text in parts that stand out alike. `from` and `to` cut it, for who shows it in lines. */
export function markedParts(text: string, from = 0, to: number = text.length): MarkedPart[] {
  const marks: (Mark | undefined)[] = Array.from({ length: text.length }, () => undefined);
  for (const [pattern, mark] of MARKS) {
    for (const { 0: found, index } of text.matchAll(pattern)) marks.fill(mark, index, index + found.length);
  }
  const parts: MarkedPart[] = [];
  for (let start = from; start < to;) {
    const mark = marks[start];
    let end = start + 1;
    while (end < to && marks[end] === mark) end++;
    parts.push({ text: text.slice(start, end), mark });
    start = end;
  }
  return parts;
}
