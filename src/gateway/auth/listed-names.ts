/**
 * Names of users and roles as those who administer them see them. A lying master can order names that are no UTF-8 or that no shell passes on, and fill
 * the room for users with them: they are listed in hexadecimal, so that each can be named, and deleted.
 */
import { nameOf, textOf } from "./tokens.ts";

const HEX = "kmmr-hex:";

/** How a name of the store is listed; no two alike. */
export function listedAs(name: string): string {
  const text = textOf(name);
  const isPlain = nameOf(text) === name && !text.startsWith(HEX) && !/\p{Cc}/u.test(text);
  return isPlain ? text : HEX + Buffer.from(name, "latin1").toString("hex");
}

/** The name that is listed so; of any other text, its UTF-8. */
export function nameListedAs(text: string): string {
  if (!text.startsWith(HEX)) return nameOf(text);
  const name = Buffer.from(text.slice(HEX.length), "hex").toString("latin1");
  return listedAs(name) === text ? name : nameOf(text);
}
