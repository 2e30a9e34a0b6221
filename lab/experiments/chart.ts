/** Line charts as SVG for pages that run no script, in the reader's own colours. */
import { escapeText } from "../bench/bars.ts";

/** All but the first are dashed, each in its own way, so that nobody needs their colours. */
const KINDS = ["first", "second", "third", "fourth"] as const;
export type Kind = (typeof KINDS)[number];

export interface Line {
  readonly name: string;
  /** Left out: by its place among the lines. */
  readonly kind?: Kind;
  /** One for each label below; undefined where nothing was measured. */
  readonly values: readonly (number | undefined)[];
  /** The least and the greatest of what each value is the middle of. */
  readonly spreads?: readonly (readonly [number, number] | undefined)[];
  /** Which values are only the least that they can be. */
  readonly areOver?: readonly boolean[];
  /** Values of another kind, as squares without a line. */
  readonly beside?: Pick<Line, "name" | "values">;
}

export interface Panel {
  readonly title: string;
  readonly labels: readonly string[];
  readonly lines: readonly Line[];
  /** Values a decade apart get the same room as the next decade. */
  readonly isLogarithmic: boolean;
  /** The places of the first and the last label that are shaded. */
  readonly band?: { readonly first: number; readonly last: number; readonly name: string };
}

const WIDTH = 860;
/** Of a panel: its height by its width. */
const SHAPE = 260 / 430;
const MARGIN = { left: 58, right: 14, top: 34, bottom: 44 };
const TICKS = 4;

const STYLE = `
  text { font: 12px system-ui, sans-serif; fill: #1d2330 } .dim { fill: #5b6677 } .title { font-weight: 600; font-size: 13px }
  .grid { stroke: #d5dae3 } .paper { fill: #ffffff } .band { fill: #8892a6; opacity: 0.16 } .note { color: #5b6677 }
  .first { color: #2563c9 } .second { color: #b4540a } .third { color: #2f7d4f } .fourth { color: #8347c2 }
  polyline, .spread, .square { fill: none; stroke: currentColor } polyline { stroke-width: 2.2 } .square { stroke-width: 1.8 }
  .dot { fill: currentColor } .second polyline { stroke-dasharray: 6 4 } .third polyline { stroke-dasharray: 2 4 }
  .fourth polyline { stroke-dasharray: 10 3 2 3 }
  @media (prefers-color-scheme: dark) {
    text { fill: #e7eaf0 } .dim { fill: #98a2b3 } .grid { stroke: #353c4a } .paper { fill: #14181f } .note { color: #98a2b3 }
    .first { color: #6ea0f5 } .second { color: #f0a35e } .third { color: #6fcf97 } .fourth { color: #c39bf0 }
  }`;

const round = (value: number) => Number(value.toFixed(1));
const dot = (x: number, y: number) => `<circle class="dot" cx="${x}" cy="${y}" r="3"/>`;
const arrow = (x: number, y: number) => `<path class="dot" d="M${x} ${y}m-6 3h12l-6 -12z"/>`;
const square = (x: number, y: number) => `<path class="square" d="M${x} ${y}m-4 -4h8v8h-8z"/>`;
const inKind = ({ kind }: Line, index: number, inner: string) =>
  `<g class="${kind ?? KINDS[index]}">${inner}</g>`;

/** Panels side by side, so many in a row, under a legend. `below` says what the labels are. */
export function chart(panels: readonly Panel[], below: string, columns = 2): string {
  const width = Math.floor(WIDTH / columns);
  const size = { width, height: Math.round(SHAPE * width) };
  const height = 30 + Math.ceil(panels.length / columns) * size.height;
  const parts = panels.map((panel, index) => {
    const [x, y] = [(index % columns) * width, 30 + Math.floor(index / columns) * size.height];
    return `<g transform="translate(${x} ${y})">${drawn(panel, below, size)}</g>`;
  });
  const title = escapeText(panels.map((panel) => panel.title).join("; "));
  return `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${height}" role="img" aria-label="${title}">
<style>${STYLE}</style><rect class="paper" width="${WIDTH}" height="${height}"/>
${legend(panels)}
${parts.join("\n")}
</svg>
`;
}

/** The lines of the first panel, and the marks that any has. */
function legend(panels: readonly Panel[]): string {
  const all = panels.flatMap(({ lines }) => lines);
  const beside = all.find((line) => line.beside?.values.some((value) => value !== undefined))?.beside;
  const entries = (panels[0]?.lines ?? []).map((line, index) => ({
    name: line.name,
    draw: (x: number) => inKind(line, index, `<polyline points="${x},16 ${x + 30},16"/>`),
  }));
  const note = (name: string, mark: typeof dot) =>
    entries.push({ name, draw: (x) => `<g class="note">${mark(x + 22, 17)}</g>` });
  if (all.some(({ areOver }) => areOver?.includes(true))) note("over: still waiting", arrow);
  if (beside !== undefined) note(beside.name, square);
  const step = Math.min(220, Math.floor((WIDTH - MARGIN.left) / entries.length));
  return entries
    .map(({ name, draw }, index) => {
      const x = MARGIN.left + index * step;
      return `${draw(x)}<text x="${x + 36}" y="20">${escapeText(name)}</text>`;
    })
    .join("");
}

function drawnLine(line: Line, xOf: (at: number) => number, yOf: (value: number) => number): string {
  const { values, spreads = [], areOver = [], beside } = line;
  const known = (all: Line["values"]) =>
    all.flatMap((value, at) => (value === undefined ? [] : { x: xOf(at), y: yOf(value), at }));
  const bars = spreads.map((spread, at) =>
    spread === undefined || spread[0] === spread[1]
      ? ""
      : `<path class="spread" d="M${xOf(at)} ${yOf(spread[0])}V${yOf(spread[1])}"/>`,
  );
  const points = known(values).map(({ x, y }) => `${x},${y}`);
  return [
    `<polyline points="${points.join(" ")}"/>`,
    ...bars,
    ...known(values).map(({ x, y, at }) => (areOver[at] === true ? arrow : dot)(x, y)),
    ...known(beside?.values ?? []).map(({ x, y }) => square(x, y)),
  ].join("");
}

function drawn(
  panel: Panel,
  below: string,
  size: { readonly width: number; readonly height: number },
): string {
  const { title, labels, lines, isLogarithmic, band } = panel;
  const width = size.width - MARGIN.left - MARGIN.right;
  const height = size.height - MARGIN.top - MARGIN.bottom;
  const ticks = ticksOf(
    lines
      .flatMap(({ values, spreads = [], beside }) => [
        ...values,
        ...spreads.flat(),
        ...(beside?.values ?? []),
      ])
      .filter((value) => value !== undefined),
    isLogarithmic,
  );
  const scaled = isLogarithmic ? Math.log10 : (value: number) => value;
  const [low, high] = [scaled(ticks[0]!), scaled(ticks.at(-1)!)];
  const xOf = (at: number) =>
    round(MARGIN.left + (labels.length < 2 ? width / 2 : (at * width) / (labels.length - 1)));
  const yOf = (value: number) =>
    round(MARGIN.top + height * (1 - (scaled(Math.max(value, ticks[0]!)) - low) / (high - low)));
  const dim = (x: number, y: number, anchor: string, text: string) =>
    `<text class="dim" x="${x}" y="${round(y)}" text-anchor="${anchor}">${escapeText(text)}</text>`;
  const grid = ticks.map((value) => {
    const y = yOf(value);
    const line = `<line class="grid" x1="${MARGIN.left}" x2="${MARGIN.left + width}" y1="${y}" y2="${y}"/>`;
    return `${line}${dim(MARGIN.left - 6, y + 4, "end", value.toLocaleString("en-US"))}`;
  });
  if (band !== undefined) {
    const [from, to] = [
      xOf(Math.max(0, band.first - 0.5)),
      xOf(Math.min(labels.length - 1, band.last + 0.5)),
    ];
    grid.push(
      `<path class="band" d="M${from} ${MARGIN.top}H${to}v${height}H${from}z"/>`,
      dim(round((from + to) / 2), MARGIN.top - 3, "middle", band.name),
    );
  }
  return [
    `<text class="title" x="${MARGIN.left}" y="16">${escapeText(title)}</text>`,
    ...grid,
    ...labels.map((label, at) => dim(xOf(at), MARGIN.top + height + 16, "middle", label)),
    dim(MARGIN.left + width / 2, size.height - 10, "middle", below),
    ...lines.map((line, index) => inKind(line, index, drawnLine(line, xOf, yOf))),
  ].join("");
}

/** Round numbers from below the least to above the greatest, and no further. */
export function ticksOf(values: readonly number[], isLogarithmic: boolean): number[] {
  const high = Math.max(...values, isLogarithmic ? 0.1 : 0.01);
  if (isLogarithmic) {
    const low = Math.max(Math.min(...values, high), 0.1);
    const factors = high / low > 100 ? [1, 3] : [1, 2, 5];
    const decades = Array.from({ length: Math.ceil(Math.log10(high)) + 3 }, (_, i) => 10 ** (i - 1));
    const all = decades.flatMap((decade) =>
      factors.map((factor) => Number((factor * decade).toPrecision(1))),
    );
    const first = all.findLastIndex((tick) => tick <= low);
    return all.slice(
      first,
      Math.max(
        first + 1,
        all.findIndex((tick) => tick >= high),
      ) + 1,
    );
  }
  const rough = high / TICKS;
  const unit = 10 ** Math.floor(Math.log10(rough));
  const step = [1, 2, 2.5, 5, 10].map((factor) => factor * unit).find((candidate) => candidate >= rough)!;
  return Array.from({ length: Math.ceil(high / step) + 1 }, (_, i) => Number((i * step).toPrecision(3)));
}
