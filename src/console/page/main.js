/** @import { Happening, LiveView, Sample } from "../contract.ts" */
/** The page of a master: what it says, shown as it comes. */
import { showCaught } from "./caught.js";
import { createChart } from "./chart.js";
import { setDemo, showViewer } from "./demo.js";
import { byId, element, setText } from "./dom.js";
import "./key-history.js";
import { follow, setToken } from "./live.js";
import { electionOf, showMasters } from "./masters.js";
import { summaryOf } from "./standing.js";
import { duration, moment, size } from "./words.js";

const SAMPLES_KEPT = 300;
const HAPPENINGS_KEPT = 100;
const SILENT_MS = 3_500;

const showWrites = createChart(byId("writes"), {
  title: "Writes a second",
  about: "of all clients of all masters",
  pick: ({ writes }) => writes,
  format: (value) => value.toLocaleString("en"),
});
const showWaits = createChart(byId("waits"), {
  title: "Longest wait",
  about: "of a request of this master's clients for the other masters",
  pick: ({ waitMs }) => waitMs,
  format: duration,
});

/** @type {readonly Sample[]} */
let samples = [];

/** @param {Happening} happening */
function lineOf({ atMs, text, isBad }) {
  const at = element("time", { datetime: new Date(atMs).toISOString() }, moment(atMs));
  return element("li", { class: isBad ? "bad" : false }, at, element("span", {}, text));
}

/** @param {LiveView} view */
function factsOf({ keyCount, revision, dataSizeBytes, quotaBytes, checkedAtMs }) {
  const keys = keyCount === 1 ? "1 key" : `${keyCount.toLocaleString("en")} keys`;
  const checked = checkedAtMs === 0 ? "" : ` All of it was checked at ${moment(checkedAtMs)}.`;
  return `${keys}, ${size(dataSizeBytes)} of ${size(quotaBytes)}, revision ${revision.toLocaleString("en")}.${checked}`;
}

/** @type {LiveView | undefined} */
let shown;
/** A master that runs says something every second. @type {number | undefined} */
let silence;

/** @param {LiveView} view */
function show(view) {
  shown = view;
  const { kind, headline, consequence } = summaryOf(view);
  say(kind, headline, [consequence, ...view.problems.map((problem) => `${problem}.`)].join(" "));
  connected("live");
  showViewer(view.master, again);
  showMasters(byId("masters"), view);
  setText(byId("elected"), electionOf(view));
  showCaught(view.caught);
  samples = [...(view.isFirst ? [] : samples), ...view.samples].slice(-SAMPLES_KEPT);
  showWrites(samples);
  showWaits(samples);
  setText(byId("facts"), factsOf(view));
  const list = byId("happenings");
  if (view.isFirst) list.replaceChildren();
  for (const happening of view.happenings) list.prepend(lineOf(happening));
  while (list.children.length > HAPPENINGS_KEPT) list.lastElementChild?.remove();
}

/**
 * @param {string} kind
 * @param {string} headline
 * @param {string} consequence
 */
function say(kind, headline, consequence) {
  document.title = `${headline} · KmMR`;
  document.body.dataset.kind = kind;
  setText(byId("headline"), `${headline}.`);
  setText(byId("consequence"), consequence);
}

const CONNECTION = { live: "live", lost: "no answer", locked: "locked", paused: "paused" };

/** @param {keyof typeof CONNECTION} state */
function connected(state) {
  clearTimeout(silence);
  if (state === "live") silence = setTimeout(() => connected("lost"), SILENT_MS);
  const connection = byId("connection");
  connection.dataset.state = state;
  setText(connection, CONNECTION[state]);
  byId("locked").hidden = state !== "locked";
  byId("main").hidden = state === "locked";
  if (state !== "lost") return;
  const since = shown === undefined ? "" : ` What stands below is of ${moment(shown.atMs)}.`;
  say("lost", `${shown?.master ?? "This master"} does not answer`, `It is asked again and again.${since}`);
}

const again = follow("/api/live", {
  event: (name, content) => {
    if (name === "demo") setDemo(content);
    else show(content);
  },
  ended: connected,
});

byId("locked").addEventListener("submit", (event) => {
  event.preventDefault();
  setToken(/** @type {HTMLInputElement} */ (byId("token")).value.trim().replace(/^.*#/, ""));
  void again();
});
