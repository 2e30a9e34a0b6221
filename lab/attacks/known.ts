/**
 * Attacks that still do harm, with what is to come. They are run and shown, and fail nothing. The one place for it: an
 * entry goes with its mend, and the suite says when one is out of date.
 */
export const KNOWN: Readonly<Record<string, string>> = {};
