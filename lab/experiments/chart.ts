/** Line charts as SVG for pages that run no script, in the reader's own colours. */
import { escapeText } from "../bench/bars.ts";

export interface Line {
  readonly name: string;
  /** One for each label below; undefined where nothing was measured. */
  readonly values: readonly (number | undefined)[];
  /** The least and the greatest of what each value is the middle of. */
  readonly spreads?: readonly (readonly [number, number] | undefined)[];
}

export interface Panel {
  readonly title: string;
  readonly labels: readonly string[];
  readonly lines: readonly Line[];
  /** Values a decade apart get the same room as the next decade. */
  readonly isLogarithmic: boolean;
}

const WIDTH = 860;
const COLUMNS = 2;
const PANEL_HEIGHT = 260;
const MARGIN = { left: 58, right: 14, top: 34, bottom: 44 };
const TICKS = 4;
/** The second line is dashed and the third one dotted, so that nobody needs their colours. */
const KINDS = ["first", "second", "third"] as const;

const STYLE = `
  text { font: 12px system-ui, sans-serif; fill: #1d2330 } .dim { fill: #5b6677 } .title { font-weight: 600; font-size: 13px }
  .grid { stroke: #d5dae3 } polyline { fill: none; stroke-width: 2.2 }
  .first { stroke: #2563c9 } .second { stroke: #b4540a } .second:not(circle) { stroke-dasharray: 6 4 }
  .third { stroke: #2f7d4f } .third:not(circle) { stroke-dasharray: 2 4 }
  circle.first { fill: #2563c9 } circle.second { fill: #b4540a } circle.third { fill: #2f7d4f } .paper { fill: #ffffff }
  @media (prefers-color-scheme: dark) {
    text { fill: #e7eaf0 } .dim { fill: #98a2b3 } .grid { stroke: #353c4a } .paper { fill: #14181f }
    .first { stroke: #6ea0f5 } .second { stroke: #f0a35e } circle.first { fill: #6ea0f5 } circle.second { fill: #f0a35e }
    .third { stroke: #6fcf97 } circle.third { fill: #6fcf97 }
  }`;

/** Panels side by side, two in a row, under a legend. `below` says what the labels are. */
export function chart(panels: readonly Panel[], below: string): string {
  const height = 30 + Math.ceil(panels.length / COLUMNS) * PANEL_HEIGHT;
  const parts = panels.map((panel, index) => {
    const x = (index % COLUMNS) * (WIDTH / COLUMNS);
    const y = 30 + Math.floor(index / COLUMNS) * PANEL_HEIGHT;
    return `<g transform="translate(${x} ${y})">${drawn(panel, below)}</g>`;
  });
  const title = escapeText(panels.map((panel) => panel.title).join("; "));
  return `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${height}" role="img" aria-label="${title}">
<style>${STYLE}</style><rect class="paper" width="${WIDTH}" height="${height}"/>
${legend(panels[0]?.lines ?? [])}
${parts.join("\n")}
</svg>
`;
}

function legend(lines: readonly Line[]): string {
  return lines
    .map(({ name }, index) => {
      const x = MARGIN.left + index * 220;
      const stroke = `<polyline class="${KINDS[index]}" points="${x},16 ${x + 30},16"/>`;
      return `${stroke}<text x="${x + 36}" y="20">${escapeText(name)}</text>`;
    })
    .join("");
}

function drawn({ title, labels, lines, isLogarithmic }: Panel, below: string): string {
  const width = WIDTH / COLUMNS - MARGIN.left - MARGIN.right;
  const height = PANEL_HEIGHT - MARGIN.top - MARGIN.bottom;
  const ticks = ticksOf(
    lines
      .flatMap(({ values, spreads = [] }) => [...values, ...spreads.flat()])
      .filter((value) => value !== undefined),
    isLogarithmic,
  );
  const scaled = isLogarithmic ? Math.log10 : (value: number) => value;
  const [low, high] = [scaled(ticks[0]!), scaled(ticks.at(-1)!)];
  const xOf = (at: number) =>
    MARGIN.left + (labels.length < 2 ? width / 2 : (at * width) / (labels.length - 1));
  const yOf = (value: number) => MARGIN.top + height * (1 - (scaled(value) - low) / (high - low));
  const grid = ticks.map((value) => {
    const y = yOf(value).toFixed(1);
    const line = `<line class="grid" x1="${MARGIN.left}" x2="${MARGIN.left + width}" y1="${y}" y2="${y}"/>`;
    return `${line}<text class="dim" x="${MARGIN.left - 6}" y="${Number(y) + 4}" text-anchor="end">${value.toLocaleString("en-US")}</text>`;
  });
  const names = labels.map(
    (label, at) =>
      `<text class="dim" x="${xOf(at).toFixed(1)}" y="${MARGIN.top + height + 16}" text-anchor="middle">${escapeText(label)}</text>`,
  );
  const drawnLines = lines.map(({ values, spreads = [] }, index) => {
    const points = values.flatMap((value, at) =>
      value === undefined ? [] : [[xOf(at).toFixed(1), yOf(Math.max(value, ticks[0]!)).toFixed(1)] as const],
    );
    const bars = spreads.map((spread, at) => {
      if (spread === undefined || spread[0] === spread[1]) return "";
      const [from, to] = spread.map((value) => yOf(Math.max(value, ticks[0]!)).toFixed(1));
      return `<path class="${KINDS[index]}" d="M${xOf(at).toFixed(1)} ${from}V${to}"/>`;
    });
    const dots = points.map(([x, y]) => `<circle class="${KINDS[index]}" cx="${x}" cy="${y}" r="2.6"/>`);
    return `<polyline class="${KINDS[index]}" points="${points.map((point) => point.join(",")).join(" ")}"/>${bars.join("")}${dots.join("")}`;
  });
  return [
    `<text class="title" x="${MARGIN.left}" y="20">${escapeText(title)}</text>`,
    ...grid,
    ...names,
    `<text class="dim" x="${MARGIN.left + width / 2}" y="${PANEL_HEIGHT - 10}" text-anchor="middle">${escapeText(below)}</text>`,
    ...drawnLines,
  ].join("");
}

/** Round numbers from below the least to above the greatest. */
function ticksOf(values: readonly number[], isLogarithmic: boolean): number[] {
  const high = Math.max(...values, 0);
  if (isLogarithmic) {
    const first = Math.floor(Math.log10(Math.max(Math.min(...values, high), 0.1)));
    const last = Math.max(Math.ceil(Math.log10(Math.max(high, 0.1))), first + 1);
    return Array.from({ length: last - first + 1 }, (_, i) => Number((10 ** (first + i)).toPrecision(1)));
  }
  const rough = Math.max(high, 0.01) / TICKS;
  const unit = 10 ** Math.floor(Math.log10(rough));
  const step = [1, 2, 5, 10].map((factor) => factor * unit).find((candidate) => candidate >= rough)!;
  return Array.from({ length: TICKS + 1 }, (_, i) => Number((i * step).toPrecision(3)));
}
