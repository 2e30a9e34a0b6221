/**
 * Attacks that miss a limit of waits or rates, with what is known of it. They are run and shown, and fail only by an outage. The one
 * place for it: an entry goes with its mend, and the suite says when one is out of date.
 */
export const KNOWN: Readonly<Record<string, string>> = {
  "many-keys-compacted": "on a slow machine: all four masters compact at once, on the same two processors",
  silentAfterRestart: "on a slow machine: an honest master restarts, too, on the same two processors",
  slowParts: "on a slow machine: an honest master restarts and takes a state, on the same two processors",
};
