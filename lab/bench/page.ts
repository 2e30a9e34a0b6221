/** Results of the bench as one HTML page that loads nothing. The outcome of every case is at its top, also on a phone. */
import { BAR_LEGEND, BAR_STYLE, drawBars, escapeText, SIGNS } from "./bars.ts";
import { drawGrowth, GROWTH_TEXTS, type Growth } from "./growth.ts";
import { describeRun, formatWorkloads, type Report, resultsOf } from "./report.ts";
import { headline, type Verdict, wordsOf } from "./verdict.ts";

const STYLE = `${BAR_STYLE}
body { font: 14px/1.4 system-ui, sans-serif; color: var(--ink); background: var(--paper); max-width: 76rem;
  margin: 1rem auto; padding: 0 .8rem; overflow-wrap: anywhere; }
h1 { font-size: 1.3rem; margin: 0; } h2 { font-size: 1.1rem; margin-top: 2rem; } p, small { color: var(--dim); } p { margin: .5rem 0; }
nav { display: flex; flex-wrap: wrap; gap: .3rem; }
nav a { border: 1px solid; border-radius: .3rem; padding: .1rem .4rem; text-decoration: none; }
main { display: grid; grid-template-columns: repeat(auto-fill, minmax(min(18rem, 100%), 1fr)); gap: 0 1.2rem; }
section { border-top: 1px solid var(--line); padding: .4rem 0; } section svg, small { display: block; }
.scroll, pre { overflow-x: auto; } img { width: 100%; min-width: 40rem; max-width: 54rem; }
`;

/** The page; every text that came from elsewhere is escaped. */
export function renderPage(reports: readonly Report[]): string {
  const { verdicts, growths, errors } = resultsOf(reports);
  const title = `${errors.length > 0 ? "The bench failed in part. " : ""}${headline(verdicts)}`;
  const links = verdicts.map(
    ({ name, outcome }) => `<a class="${outcome}" href="#${name}">${SIGNS[outcome]} ${name}</a>`,
  );
  return `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width">
<title>KmMR's bench: ${title}</title><style>${STYLE}</style></head><body>
<header><h1>${title}</h1><p>${escapeText([...new Set(reports.map(({ clusters }) => clusters))].join("; "))}</p>
<nav>${links.join("")}</nav></header>
${errors.map((error) => `<p class="missed">${escapeText(error)}</p>`).join("")}
<p>${BAR_LEGEND}</p>
<main>${verdicts.map(renderCase).join("\n")}</main>
${growths.map(renderGrowth).join("\n")}
<h2>All figures</h2>${reports.map(renderRun).join("\n")}
</body></html>
`;
}

function renderCase(verdict: Verdict): string {
  const { name, title, outcome, notes } = verdict;
  const { kmmr, etcd, ratio, goal } = wordsOf(verdict);
  return (
    `<section id="${name}"><b>${escapeText(title)}</b>${drawBars(verdict, 'width="100%"')}` +
    `<span class="${outcome}">${outcome}</span>: ${verdict.goal.isOfEtcd ? ratio : kmmr}, goal ${goal}` +
    `<small>KmMR ${kmmr}, etcd ${etcd}${notes && `; ${escapeText(notes)}`}</small></section>`
  );
}

/** As an image, so that its style stays its own. */
function renderGrowth(growth: Growth): string {
  const { title } = GROWTH_TEXTS[growth.name];
  const source = `data:image/svg+xml,${encodeURIComponent(drawGrowth(growth))}`;
  return `<h2>${title}</h2><div class="scroll"><img alt="${title}" src="${source}"></div>`;
}

function renderRun(report: Report): string {
  const figures = `${report.command}\n\n${formatWorkloads(report)}`;
  return `<p>${escapeText(describeRun(report))}</p><pre>${escapeText(figures)}</pre>`;
}
