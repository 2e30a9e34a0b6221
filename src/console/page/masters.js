/** @import { LiveView } from "../contract.ts" */
/** The masters in a row, each with how it stands. */
import { showControls } from "./demo.js";
import { element, fill } from "./dom.js";
import { doubtsAbout, rolesOf, standingOf } from "./standing.js";
import { listed } from "./words.js";

/**
 * @param {HTMLElement} list
 * @param {LiveView} view
 */
export function showMasters(list, view) {
  const names = view.masters.map(({ name }) => name);
  fill(list, names, () =>
    names.map(() => element("li", {}, element("div"), element("fieldset", { class: "controls" }))),
  );
  for (const [index, master] of view.masters.entries()) {
    const item = list.children[index];
    const controls = item?.querySelector("fieldset");
    if (item === undefined || !controls) continue;
    showControls(controls, master.name);
    const standing = standingOf(master, view);
    const isLeader = master.name === view.leader;
    item.className = `${standing.kind}${isLeader ? " leader" : ""}`;
    const content = {
      name: master.name,
      roles: [...rolesOf(master, view), ...(master.isSlow ? ["slow to vote"] : [])],
      standing,
      doubts: doubtsAbout(master),
    };
    fill(/** @type {Element} */ (item.firstElementChild), content, ({ name, roles, doubts }) => [
      element(
        "div",
        { class: "name" },
        element("h3", {}, name),
        ...roles.map((role) => element("span", { class: role === "leads" ? "role leads" : "role" }, role)),
      ),
      element(
        "p",
        { class: "standing" },
        element("span", { class: "mark", "aria-hidden": "true" }),
        standing.text,
      ),
      ...(doubts.length === 0
        ? []
        : [
            element(
              "details",
              {},
              element("summary", {}, "What speaks against it"),
              element("ul", { class: "doubts" }, ...doubts.map((doubt) => element("li", {}, doubt))),
            ),
          ]),
    ]);
  }
}

/**
 * Who leads, and by whose votes.
 *
 * @param {LiveView} view
 */
export function electionOf({ leader, regency, electedBy }) {
  if (leader === null) return "Nobody leads.";
  return electedBy.length === 0
    ? `${leader} leads since the beginning (regency ${regency}): the first leader needs no votes.`
    : `${leader} leads by the signed votes of ${listed(electedBy)} (regency ${regency}).`;
}
