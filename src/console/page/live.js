/**
 * What the master says, as it says it. Server-sent events, read by hand: a browser's own EventSource sends no token, and
 * tells nobody that it was refused.
 */

const RETRY_MS = 1_000;
const TOKEN_KEY = "token";

/** In a demo: the master to look through. */
let through = "";

/** The part of the address behind #, which is taken out of it, or what this tab has known before. */
function takeToken() {
  const given = location.hash.slice(1);
  if (given !== "") {
    sessionStorage.setItem(TOKEN_KEY, given);
    history.replaceState(null, "", location.pathname);
  }
  return sessionStorage.getItem(TOKEN_KEY) ?? "";
}

/** @param {string} token */
export function setToken(token) {
  sessionStorage.setItem(TOKEN_KEY, token);
}

/** @param {string} master */
export function lookThrough(master) {
  through = master;
}

/**
 * @param {string} path
 * @param {RequestInit} [options]
 */
function ask(path, options = {}) {
  const url = new URL(path, location.origin);
  if (through !== "") url.searchParams.set("as", through);
  return fetch(url, { ...options, headers: { authorization: `Bearer ${takeToken()}` } });
}

/**
 * The answer to one question; throws with what the master says where it has none.
 *
 * @template T
 * @param {string} path
 * @param {unknown} [body] sent as JSON; without it the question changes nothing
 * @returns {Promise<T>}
 */
export async function askJson(path, body) {
  const response = await ask(path, body === undefined ? {} : { method: "POST", body: JSON.stringify(body) });
  const content = await response.json();
  if (!response.ok) throw new Error(content.error);
  return content;
}

/**
 * Reads events until the connection ends.
 *
 * @param {Response} response
 * @param {(name: string, data: string) => void} take
 */
async function readEvents(response, take) {
  if (response.body === null) return;
  let rest = "";
  for await (const part of response.body.pipeThrough(new TextDecoderStream())) {
    const messages = (rest + part).split("\n\n");
    rest = messages.pop() ?? "";
    for (const message of messages) {
      const [, name = "message", data = ""] = /^(?:event: (.*)\n)?data: ([^\n]*)$/.exec(message) ?? [];
      take(name, data);
    }
  }
}

/**
 * Follows the master for as long as somebody looks at the page.
 *
 * @param {string} path
 * @param {{
 *   readonly event: (name: string, content: any) => void,
 *   readonly ended: (why: "lost" | "locked" | "paused") => void,
 * }} told
 * @returns {() => void} begins anew
 */
export function follow(path, told) {
  let current = new AbortController();
  async function run() {
    current.abort();
    const mine = new AbortController();
    current = mine;
    while (!document.hidden) {
      try {
        const response = await ask(path, { signal: mine.signal });
        if (response.status === 401) {
          told.ended("locked");
          return;
        }
        if (response.ok) await readEvents(response, (name, data) => told.event(name, JSON.parse(data)));
      } catch {
        // Said below, and tried again.
      }
      if (mine.signal.aborted) return;
      told.ended("lost");
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
      if (mine.signal.aborted) return;
    }
    told.ended("paused");
  }
  document.addEventListener("visibilitychange", run);
  // An address with another token was opened in this tab.
  window.addEventListener("hashchange", run);
  void run();
  return run;
}
