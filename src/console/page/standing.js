/** @import { LiveView, MasterView } from "../contract.ts" */
/** How the masters stand, and what that means, in words. */
import { capital, duration, inWords, listed } from "./words.js";

/** Heartbeats come ten times a second. */
const SILENT_MS = 1_500;
const BEHIND_MS = 3_000;
/** Another leader takes over in less. */
const STALLED_MS = 2_500;

/**
 * `well`: it counts for the quorum; `late`: so it does, but slowly; `away`, `wrong`: it does not. `is`: the same as the end
 * of a sentence that begins with its name, or with those of several.
 *
 * @typedef {{
 *   readonly kind: "well" | "late" | "away" | "wrong",
 *   readonly text: string,
 *   readonly is: readonly [one: string, several: string],
 * }} Standing
 */

/** @type {Standing["is"]} */
const SILENT = ["is silent", "are silent"];

/**
 * A conviction stays on record when its master is replaced, perhaps by one of the same name.
 *
 * @param {MasterView} master
 * @param {LiveView["caught"]} caught
 */
function isCaught({ name }, caught) {
  return caught.some(({ master, isMember }) => isMember && master === name);
}

/**
 * @param {MasterView} master
 * @param {Pick<LiveView, "caught" | "serving" | "isShutOut" | "leader" | "problems">} view
 * @returns {Standing}
 */
export function standingOf(master, view) {
  if (isCaught(master, view.caught)) {
    return { kind: "wrong", text: "caught lying, shut out", is: ["was caught lying", "were caught lying"] };
  }
  return master.isSelf ? standingOfSelf(view) : standingOfOther(master);
}

/**
 * @param {Pick<LiveView, "serving" | "isShutOut" | "leader" | "problems">} view
 * @returns {Standing}
 */
function standingOfSelf({ serving, isShutOut, leader, problems }) {
  if (isShutOut) return { kind: "wrong", text: "shut out", is: ["is shut out", "are shut out"] };
  if (serving) return { kind: "well", text: "serves its clients", is: ["serves", "serve"] };
  if (problems.some((problem) => problem.includes("CORRUPT"))) {
    return {
      kind: "wrong",
      text: "puts its state right",
      is: ["puts its state right", "put their states right"],
    };
  }
  const text = leader === null ? "finds no quorum" : "catches up";
  return { kind: "late", text, is: ["does not serve yet", "do not serve yet"] };
}

/**
 * @param {MasterView} master
 * @returns {Standing}
 */
function standingOfOther({ silentMs, isLinked, agrees, behindMs }) {
  if (silentMs === null) return { kind: "away", text: "not heard of yet", is: SILENT };
  if (!isLinked || silentMs > SILENT_MS) {
    return { kind: "away", text: `silent for ${duration(Math.max(1000, silentMs))}`, is: SILENT };
  }
  if (agrees === false) {
    return { kind: "wrong", text: "has another state", is: ["has another state", "have other states"] };
  }
  if (behindMs >= BEHIND_MS) {
    return { kind: "late", text: `${duration(behindMs)} behind`, is: ["is behind", "are behind"] };
  }
  return { kind: "well", text: agrees === null ? "answers" : "has the same state", is: ["agrees", "agree"] };
}

/**
 * What stands beside its name. A bar counts when a turn begins, so one that leads all the same just leads.
 *
 * @param {MasterView} master
 * @param {Pick<LiveView, "leader" | "electedBy">} view
 * @returns {string[]}
 */
export function rolesOf({ name, isBarred }, { leader, electedBy }) {
  if (name === leader) return ["leads"];
  if (isBarred) return ["barred from leading"];
  return leader !== null && electedBy.includes(name) ? [`voted for ${leader}`] : [];
}

/**
 * What speaks against a master without convicting it.
 *
 * @param {MasterView} master
 * @returns {string[]}
 */
export function doubtsAbout({ isSuspect, faults, refusedWork, isBarred, dissents }) {
  return [
    ...dissents.map((what) => `on record: it once ${what}`),
    ...(isBarred ? ["it failed as leader: its turn is passed over for a while"] : []),
    ...(isSuspect ? ["suspected: each of its signatures is checked before it counts"] : []),
    ...faults.map(({ what, count }) => (count === 1 ? what : `${what} (${count} times the like)`)),
    ...(refusedWork > 0 ? [`${refusedWork} messages not looked at: it causes too much work`] : []),
  ];
}

/**
 * What there is to say first, and what follows from it.
 *
 * @param {LiveView} view
 * @returns {{ readonly kind: Standing["kind"], readonly headline: string, readonly consequence: string }}
 */
export function summaryOf(view) {
  const { masters, leader, quorum, caught, samples } = view;
  const count = masters.length;
  const standings = masters.map((master) => ({ name: master.name, ...standingOf(master, view) }));
  const liars = masters.filter((master) => isCaught(master, caught)).map(({ name }) => name);
  const unwell = standings.filter(({ kind, name }) => kind !== "well" && !liars.includes(name));
  const rest = [...Map.groupBy(unwell, ({ is }) => is.join())]
    .map(
      ([, alike]) => `${listed(alike.map(({ name }) => name))} ${alike[0]?.is[alike.length === 1 ? 0 : 1]}. `,
    )
    .join("");
  const reliable = standings.filter(({ kind }) => kind === "well" || kind === "late").length;
  const needed = `${capital(inWords(quorum))} of ${inWords(count)} masters are needed.`;
  const next = whatMayStillFail(reliable, quorum, count);
  const borne = borneBy(count);

  if (liars.length > borne) {
    const consequence = `${listed(liars)} were caught lying, and ${inWords(count)} masters bear ${inWords(borne)}.`;
    return { kind: "wrong", headline: "Nothing is certain any more", consequence };
  }
  if (view.isShutOut) {
    const consequence =
      "The others have a proof that it lied, and go on without it. It comes back with a new key.";
    return { kind: "wrong", headline: `${view.master} is shut out`, consequence };
  }
  const last = samples.at(-1);
  const isStalled = last !== undefined && last.writes === 0 && last.waitMs > STALLED_MS;
  if (isStalled || (leader === null && reliable < quorum)) {
    const consequence = reliable < quorum ? `${rest}${needed}` : `${rest}Requests wait for an answer.`;
    return { kind: "wrong", headline: "Writes stand still", consequence };
  }
  if (leader === null) {
    return {
      kind: "late",
      headline: "The masters choose a leader",
      consequence: `${rest}Writes wait for it.`,
    };
  }
  if (liars.length > 0) {
    const headline = `${listed(liars)} ${liars.length === 1 ? "was" : "were"} caught lying`;
    const consequence = `${leader} leads, and the others go on without ${liars.length === 1 ? "it" : "them"}. ${rest}${next}`;
    return { kind: "late", headline, consequence };
  }
  const agreeing =
    unwell.length === 0
      ? `All ${inWords(count)}`
      : `${capital(inWords(count - unwell.length))} of ${inWords(count)}`;
  return {
    kind: unwell.length === 0 ? "well" : "late",
    headline: `${agreeing} masters agree`,
    consequence: `${rest}${leader} leads. ${next}`,
  };
}

/**
 * @param {number} reliable masters that neither failed nor lied
 * @param {number} quorum
 * @param {number} count
 */
function whatMayStillFail(reliable, quorum, count) {
  const spare = reliable - quorum;
  if (spare < 0) return `Only ${inWords(reliable)} are left to rely on, and ${inWords(quorum)} are needed.`;
  if (spare === 0) return "One more failure would stop all writes.";
  const more = reliable === count ? "of them" : "more";
  // With a master or two over 3f+1, more of them may stop than may lie.
  const mayLie = Math.min(spare, borneBy(count) - (count - reliable));
  if (mayLie <= 0) return `${capital(inWords(spare))} ${more} may stop, but none may lie.`;
  return `${capital(inWords(mayLie))} ${more} may fail or lie, and nothing stops.`;
}

/** @param {number} count */
function borneBy(count) {
  return Math.floor((count - 1) / 3);
}
