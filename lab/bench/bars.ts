/** The picture of a verdict: a bar for each cluster and a mark for the goal, on a linear axis that begins at 0. */
import { headline, type Verdict, wordsOf } from "./verdict.ts";

/** The colours of the bars and of what stands around them, light and dark. */
export const BAR_STYLE = `
:root { color-scheme: light dark; --ink: #1d2330; --dim: #5b6677; --line: #d5dae3; --paper: #fff; --etcd: #a9b1bf;
  --kmmr: #2563c9; --good: #1a7f4b; --bad: #b3261e; }
@media (prefers-color-scheme: dark) { :root { --ink: #e7eaf0; --dim: #98a2b3; --line: #353c4a; --paper: #14181f;
  --etcd: #667085; --kmmr: #6ea0f5; --good: #4cc38a; --bad: #f2746b; } }
.kmmr { fill: var(--kmmr); } .etcd { fill: var(--etcd); } .goal { stroke: var(--ink); stroke-width: 2; }
.reached { color: var(--good); } .missed { color: var(--bad); } .not.judged { color: var(--dim); }`;

/** How to read them. */
export const BAR_LEGEND =
  "Upper bar: KmMR. Lower bar: etcd. Upright mark: the goal. Each case has a linear axis of its own, from 0.";

/** For who sees no colours. */
export const SIGNS = { reached: "✓", missed: "✗", "not judged": "?" } as const;

/** The longest bar leaves room for the mark. */
const FULL_PERCENT = 98;
const WIDTH_PX = 860;
const TOP_PX = 58;
const ROW_PX = 28;

/** For HTML and SVG. */
export function escapeText(text: string): string {
  return text
    .replaceAll("&", "&amp;")
    .replaceAll("<", "&lt;")
    .replaceAll(">", "&gt;")
    .replaceAll('"', "&quot;");
}

/** An SVG element without text, which is right at any width; `place` are its attributes. */
export function drawBars({ kmmr, etcd, bound }: Verdict, place: string): string {
  const finite = (value: number | undefined) => (Number.isFinite(value) ? value! : 0);
  const end = Math.max(finite(kmmr), finite(etcd), finite(bound)) || 1;
  const at = (value: number | undefined) => `${((FULL_PERCENT * finite(value)) / end).toFixed(1)}%`;
  return (
    `<svg ${place} height="20" aria-hidden="true"><rect class="kmmr" y="2" height="9" width="${at(kmmr)}"/>` +
    `<rect class="etcd" y="12" height="6" width="${at(etcd)}"/>` +
    `${bound === undefined ? "" : `<line class="goal" x1="${at(bound)}" x2="${at(bound)}" y2="20"/>`}</svg>`
  );
}

/** All of them as one SVG file. */
export function drawVerdicts(verdicts: readonly Verdict[]): string {
  const rows = verdicts.map((verdict, row) => {
    const { kmmr, ratio, goal } = wordsOf(verdict);
    const { outcome, title } = verdict;
    return (
      `<g transform="translate(12 ${TOP_PX + row * ROW_PX})"><text y="14">${escapeText(title)}</text>` +
      drawBars(verdict, 'x="245" width="290"') +
      `<text x="550" y="14">${verdict.goal.isOfEtcd ? ratio : kmmr}</text><text x="620" y="14">goal ${goal}</text>` +
      `<text x="750" y="14" class="${outcome}">${SIGNS[outcome]} ${outcome}</text></g>`
    );
  });
  return `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH_PX} ${TOP_PX + rows.length * ROW_PX}" role="img" aria-label="${headline(verdicts)}">
<style>${BAR_STYLE} text { font: 13px system-ui, sans-serif; color: var(--ink); fill: currentColor; }</style>
<rect width="100%" height="100%" style="fill: var(--paper)"/>
<text x="12" y="22" style="font-size: 16px; font-weight: 600">${headline(verdicts)}</text><text x="12" y="43">${BAR_LEGEND}</text>
${rows.join("\n")}
</svg>
`;
}
