/** @import { Conviction, Proof, SignedText } from "../contract.ts" */
/** Masters that were caught, with the statements that convict each. */
import { byId, element, fill } from "./dom.js";
import { askJson } from "./live.js";
import { moment } from "./words.js";

/** @returns {Promise<{ readonly caught: readonly Proof[] }>} */
const askProofs = () => askJson("/api/proofs");

/**
 * Hexadecimal with what differs from the other one marked.
 *
 * @param {string} text
 * @param {string} other
 */
function compared(text, other) {
  /** @type {(Node | string)[]} */
  const parts = [];
  let from = 0;
  while (from < text.length) {
    const differs = text.slice(from, from + 2) !== other.slice(from, from + 2);
    let to = from;
    while (to < text.length && (text.slice(to, to + 2) !== other.slice(to, to + 2)) === differs) to += 2;
    const part = text.slice(from, to);
    parts.push(differs ? element("mark", {}, part) : part);
    from = to;
  }
  return parts;
}

/**
 * @param {SignedText} signed
 * @param {SignedText} other
 * @param {string} title
 */
function statementOf(signed, other, title) {
  return element(
    "div",
    { class: "statement" },
    element("h4", {}, title),
    element("code", {}, ...compared(signed.statement, other.statement)),
    element("p", { class: "quiet" }, "signature"),
    element("code", { class: "quiet" }, signed.signature),
  );
}

/**
 * @param {Conviction} conviction
 * @param {number} index
 */
function itemOf({ master, what, by, atMs }, index) {
  const details = element("details", {}, element("summary", {}, "Show what it signed"));
  details.addEventListener("toggle", async () => {
    if (!details.open || details.children.length > 1) return;
    const proof = (await askProofs()).caught[index];
    const [first, second] = proof?.statements ?? [];
    if (first === undefined) return;
    if (second === undefined) {
      details.append(statementOf(first, first, "It signed this, which no correct master does"));
      return;
    }
    details.append(
      element(
        "p",
        { class: "quiet" },
        "A correct master signs one of these, never both. What differs is marked.",
      ),
      element(
        "div",
        { class: "statements" },
        statementOf(first, second, "It signed this"),
        statementOf(second, first, "and this"),
      ),
    );
  });
  return element(
    "li",
    {},
    element(
      "p",
      {},
      element("strong", {}, master),
      ` ${what}. `,
      element("span", { class: "quiet" }, `Found by ${by}, ${moment(atMs)}`),
    ),
    details,
  );
}

/** @param {readonly Conviction[]} caught */
export function showCaught(caught) {
  byId("caught").hidden = caught.length === 0;
  fill(byId("proofs"), caught, () => caught.map(itemOf));
}

byId("save-proofs").addEventListener("click", async () => {
  const text = JSON.stringify(await askProofs(), undefined, 2);
  const url = URL.createObjectURL(new Blob([text], { type: "application/json" }));
  element("a", { href: url, download: "proofs.json" }).click();
  URL.revokeObjectURL(url);
});
