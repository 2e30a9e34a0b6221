/** A document of a few kinds of blocks, as Markdown and as one HTML page that needs no other file. */
import { escapeText } from "../bench/bars.ts";

/** Texts may have `code`, **bold** and [links](to). */
export type Block =
  | { readonly heading: string; readonly level: 1 | 2 | 3 }
  | { readonly text: string }
  | { readonly list: readonly string[] }
  /** The first row is the header. So many columns are of words, the others of numbers. */
  | { readonly table: readonly (readonly string[])[]; readonly wordColumns: number }
  | { readonly picture: string; readonly file: string; readonly svg: string };

/** Pictures are files beside it. */
export function markdownOf(blocks: readonly Block[]): string {
  const parts = blocks.map((block) => {
    if ("heading" in block) return `${"#".repeat(block.level)} ${block.heading}`;
    if ("text" in block) return block.text;
    if ("list" in block) return block.list.map((item) => `- ${item}`).join("\n");
    if ("picture" in block) return `![${block.picture}](${block.file})`;
    const [header = [], ...rows] = block.table;
    const rule = header.map((_, column) => (column < block.wordColumns ? "---" : "---:"));
    return [header, rule, ...rows].map((cells) => `| ${cells.join(" | ")} |`).join("\n");
  });
  return `${parts.join("\n\n")}\n`;
}

const STYLE = `
  :root { color-scheme: light dark; font: 16px/1.5 system-ui, sans-serif } body { max-width: 66rem; margin: 2rem auto; padding: 0 1rem }
  .table { overflow-x: auto; margin: 1rem 0 } table { border-collapse: collapse; font-size: 0.875rem } svg { max-width: 860px }
  th, td { padding: 0.2rem 0.6rem; border-bottom: 1px solid #8885; text-align: left; vertical-align: top }
  .number { text-align: right; font-variant-numeric: tabular-nums } td.number { white-space: nowrap }`;

function inline(text: string): string {
  return escapeText(text)
    .replace(/`([^`]+)`/g, "<code>$1</code>")
    .replace(/\*\*([^*]+)\*\*/g, "<strong>$1</strong>")
    .replace(/\[([^\]]+)\]\(([^)]+)\)/g, '<a href="$2">$1</a>');
}

/** Pictures are inside it. The first heading is its title. */
export function htmlOf(blocks: readonly Block[]): string {
  const parts = blocks.map((block) => {
    if ("heading" in block) return `<h${block.level}>${inline(block.heading)}</h${block.level}>`;
    if ("text" in block) return `<p>${inline(block.text)}</p>`;
    if ("list" in block) return `<ul>${block.list.map((item) => `<li>${inline(item)}</li>`).join("\n")}</ul>`;
    if ("picture" in block) return block.svg;
    const rows = block.table.map((cells, row) => {
      const tag = row === 0 ? "th" : "td";
      const open = (column: number) => (column < block.wordColumns ? `<${tag}>` : `<${tag} class="number">`);
      return `<tr>${cells.map((cell, column) => `${open(column)}${inline(cell)}</${tag}>`).join("")}</tr>`;
    });
    return `<div class="table"><table>${rows.join("\n")}</table></div>`;
  });
  return `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<title>${escapeText(blocks.find((block) => "heading" in block)?.heading ?? "")}</title><style>${STYLE}</style></head>
<body><main>
${parts.join("\n")}
</main></body></html>
`;
}
