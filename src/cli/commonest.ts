/** Choosing among the answers of masters, of which some may lie. */
import { isDeepStrictEqual } from "node:util";

/** What most say alike, and of several such the first; undefined where nobody says anything. One entry for each endpoint. */
export function commonest<Said>(all: readonly Said[]): Said | undefined {
  const votes = all.map((said) => all.filter((other) => isDeepStrictEqual(said, other)).length);
  return all[votes.indexOf(Math.max(...votes))];
}
