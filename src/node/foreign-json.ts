/** JSON in files that another party may have forged: a genesis, a card, a change, a proof. */
import { endOfString, NAME_LENGTH_MAX } from "../base/json-text.ts";

/** Of one object; those of our files have a dozen. */
const FIELDS_MAX = 64;
const DEPTH_MAX = 16;
/** A schema has a complaint for each. A change with 6,000 before it has fewer. */
const VALUES_MAX = 20_000;

/**
 * As JSON.parse, in time that grows with the text and no faster. Throws SyntaxError, whose message has nothing of the text, also for
 * a field that is there twice: a person would read the first, and a program the last.
 */
export function parseForeignJson(given: string, valuesMax: number = VALUES_MAX): unknown {
  // Editors of Windows put a byte-order mark in front.
  const text = given.replace(/^\uFEFF/, "");
  checkShape(text, valuesMax);
  try {
    return JSON.parse(text);
  } catch (error) {
    const position = /at position (\d+) \(line \d+ column \d+\)$/.exec((error as Error).message)?.[1];
    throw position === undefined
      ? new SyntaxError("not JSON")
      : problemAt(text, Number(position), "not JSON");
  }
}

function checkShape(text: string, valuesMax: number): void {
  /** The names so far, of each object and list that is open. */
  const open: Set<string>[] = [];
  let values = 0;
  let string = { start: 0, end: 0 };
  for (let at = 0; at < text.length; at++) {
    const character = text[at];
    if (character === '"') {
      const start = at;
      at = endOfString(text, start);
      string = { start, end: at + 1 };
    } else if (character === ":") {
      const problem = addName(open.at(-1), text.slice(string.start, string.end));
      if (problem !== undefined) throw problemAt(text, string.start, problem);
    } else if (character === "}" || character === "]") open.pop();
    else if (character === "{" || character === "[" || character === ",") {
      if (++values > valuesMax) throw new SyntaxError(`more than ${valuesMax} values`);
      if (character !== "," && open.push(new Set()) > DEPTH_MAX)
        throw problemAt(text, at, "nested too deeply");
    }
  }
}

/** Gives what is wrong with it. */
function addName(names: Set<string> | undefined, quoted: string): string | undefined {
  if (names === undefined || quoted === "") return "not JSON";
  if (quoted.length > NAME_LENGTH_MAX) return "too long a name";
  // With those one name can be written in many ways, and none of ours needs them.
  if (quoted.includes("\\")) return "a name with escapes";
  if (names.has(quoted)) return "a field is there twice";
  return names.add(quoted).size > FIELDS_MAX ? "too many fields" : undefined;
}

function problemAt(text: string, position: number, problem: string): SyntaxError {
  let [line, lineStart] = [1, 0];
  for (let end = text.indexOf("\n"); end >= 0 && end < position; end = text.indexOf("\n", lineStart)) {
    line++;
    lineStart = end + 1;
  }
  return new SyntaxError(`${problem} at line ${line}, column ${position - lineStart + 1}`);
}
