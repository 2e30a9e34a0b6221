/** The commands that the documents tell people to run. */

export interface PrintedCommand {
  /** The document, from the root of the repository. */
  readonly file: string;
  readonly line: number;
  /** As it is printed, without a comment behind it. */
  readonly text: string;
}

const PROGRAMS = /^(\w+=\S+ )*(npm|npx|node|kmmr|bin\/\S+|\.ci\/\S+|git|etcdctl|curl)( |$)/;
/** Names that are also the beginning of a command: `kmmr` the process, `npm ci` the thing. */
const BLOCK = /^```sh\n([\s\S]*?)^```/gm;
const INLINE = /`([^`\n]+(?:\n[^`\n]+)?)`/g;

/** All commands of a document: each line of its shell blocks, and code in the text that begins as one. */
export function commandsOf(file: string, text: string): PrintedCommand[] {
  const found: PrintedCommand[] = [];
  const add = (command: string, index: number) => {
    const line = text.slice(0, index).split("\n").length;
    for (const part of command.replace(/\s+#\s.*$/, "").split(" && ")) {
      if (part.trim() !== "") found.push({ file, line, text: part.trim() });
    }
  };
  const prose = text.replace(/^```[\s\S]*?^```/gm, (block) => block.replace(/[^\n]/g, " "));
  for (const match of text.matchAll(BLOCK)) {
    let index = match.index + "```sh\n".length;
    // A line that ends with a backslash goes on in the next one.
    for (const line of match[1]!.split(/(?<!\\)\n/)) {
      add(line.replace(/\s*\\\n\s*/g, " "), index);
      index += line.length + 1;
    }
  }
  for (const match of prose.matchAll(INLINE)) {
    const command = match[1]!.replace(/\s+/g, " ");
    // A name alone, such as `kmmr`, is no command to run.
    if (PROGRAMS.test(command) && command.includes(" ")) add(command, match.index);
  }
  return found.sort((a, b) => a.line - b.line);
}

/** What is wrong with a command that names a script, or a file, that is not there; undefined if nothing is. */
export function problemOf(
  { text }: PrintedCommand,
  scripts: Readonly<Record<string, string>>,
  exists: (path: string) => boolean,
): string | undefined {
  const words = text.replace(/^(\w+=\S+ )+/, "").split(" ");
  const script = words[0] === "npm" ? (words[1] === "run" ? words[2] : undefined) : undefined;
  if (script !== undefined && !(script in scripts)) return `package.json has no script "${script}"`;
  if (words[0] === "npx")
    return "npx asks the registry where the package is not installed: print bin/kmmr.js";
  if (words[0] === "node") return "the system's Node may have known holes: make it a script of package.json";
  const path = words.find((word) => /^(\.ci|bin|deploy|lab|scripts|src)\/[\w./-]+$/.test(word));
  return path !== undefined && !exists(path) ? `there is no ${path}` : undefined;
}
