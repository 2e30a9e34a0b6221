/** One more rule like those of `tidy.ts`, for the prose of documents: sentences are short. */
import type { Complaint } from "./tidy.ts";
import type { SourceFile } from "./tidy-source.ts";

/** Most words that a sentence may have. */
export const WORDS_MAX = 40;

/** Documents that are not looked at, and why. */
const LEFT_OUT: Readonly<Record<string, string>> = {
  "docs/experiments/README.md":
    "npm run experiments writes it, and its rows of findings are as long as the results make them",
};

/** What ends a sentence without a full stop: an empty line, a list item, a heading, the edge of a table cell. */
const BREAK = /(\n[ \t>]*(?=\n)|^[ \t>]*(?:[-*+]|\d+\.) |^#+ .*|(?<!\\)\|)/m;
/** The space after a full stop, and after the quotes, brackets and marks of emphasis that close with it. */
const STOP = /((?<=[.!?]["'”)*_]*)\s+)/;

/** Sentences of documents that are too long. */
export function sentenceComplaints(files: readonly SourceFile[]): Complaint[] {
  const complaints: Complaint[] = [];
  for (const { path, text } of files) {
    if (!path.endsWith(".md") || path in LEFT_OUT) continue;
    let line = 1;
    // The separators are among the pieces, so that the lines can be counted.
    const blocks = proseOf(text).split(BREAK);
    for (const piece of blocks.flatMap((block) => block.split(STOP))) {
      const words = piece.split(/\s+/).filter((word) => /[\p{L}\p{N}]/u.test(word));
      if (words.length > WORDS_MAX) {
        const at = line + lineEnds(piece.slice(0, piece.search(/\S/))).length;
        const start = words.slice(0, 6).join(" ");
        complaints.push(`${path}:${at}: "${start} ..." has ${words.length} words: split it, or make a list`);
      }
      line += lineEnds(piece).length;
    }
  }
  return complaints;
}

/** The same lines without code blocks, tags and the targets of links, and with one word for each code span. */
function proseOf(text: string): string {
  return text
    .replace(/^[ \t]*(```|~~~)[\s\S]*?^[ \t]*\1/gm, lineEnds)
    .replace(/(`+)(?:(?!\n\n)[\s\S])+?\1/g, (span) => `code${lineEnds(span).replaceAll("\n", "\n_")}`)
    .replace(/\]\([^)\n]*\)/g, "]")
    .replace(/<!--[\s\S]*?-->|<\/?[a-z]+(\s[^>]*)?>/g, lineEnds);
}

function lineEnds(text: string): string {
  return text.replace(/[^\n]/g, "");
}
