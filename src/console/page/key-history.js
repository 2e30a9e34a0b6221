/** @import { KeyHistory, KeyVersion } from "../contract.ts" */
/** Who wrote what into a key, and when. */
import { byId, element } from "./dom.js";
import { askJson } from "./live.js";
import { moment, size } from "./words.js";

const field = /** @type {HTMLInputElement} */ (byId("key"));
const found = byId("versions");

/** @param {KeyVersion} version */
function rowOf({ type, revision, atMs, author, sizeBytes, text, isCut }) {
  const value =
    type === "delete"
      ? element("em", {}, "deleted")
      : text === null
        ? element("em", {}, `${size(sizeBytes)}, no text`)
        : element("code", {}, isCut ? `${text} …` : text);
  return element(
    "tr",
    {},
    element("th", { scope: "row" }, String(revision)),
    element("td", {}, moment(atMs)),
    element("td", {}, author ?? "end of its lease"),
    element("td", { class: "value" }, value),
  );
}

/** @param {KeyHistory} history */
function tableOf({ versions, isCut }) {
  const titles = ["Revision", "When", "Through", "Value"].map((title) =>
    element("th", { scope: "col" }, title),
  );
  return [
    element(
      "table",
      {},
      element("thead", {}, element("tr", {}, ...titles)),
      element("tbody", {}, ...versions.map(rowOf)),
    ),
    ...(isCut ? [element("p", { class: "quiet" }, "There are older versions, too.")] : []),
  ];
}

async function show() {
  try {
    /** @type {KeyHistory} */
    const history = await askJson(`/api/key?key=${encodeURIComponent(field.value)}`);
    found.replaceChildren(
      ...(history.versions.length === 0
        ? [element("p", {}, "There is no such key, and there was none since the last compaction.")]
        : tableOf(history)),
    );
  } catch (error) {
    found.replaceChildren(element("p", { class: "problem" }, String(error)));
  }
}

async function suggest() {
  try {
    /** @type {{ readonly keys: readonly string[] }} */
    const { keys } = await askJson(`/api/keys?prefix=${encodeURIComponent(field.value)}`);
    byId("keys").replaceChildren(...keys.map((key) => element("option", { value: key })));
  } catch {
    // Whoever types on sees it in time.
  }
}

field.addEventListener("input", suggest);
field.addEventListener("focus", suggest);
byId("key-form").addEventListener("submit", (event) => {
  event.preventDefault();
  void show();
});
