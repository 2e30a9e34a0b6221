/** For whoever looks through JSON from outside before JSON.parse gets it. */

/** Of a field's name. V8 keeps all names in one table, where very long ones are each compared with all of their length. */
export const NAME_LENGTH_MAX = 256;

/** Where the string that begins here ends: at its closing quote, or with the text. */
export function endOfString(text: string, start: number): number {
  for (let end = text.indexOf('"', start + 1); end >= 0; end = text.indexOf('"', end + 1)) {
    let escapes = 0;
    while (text[end - 1 - escapes] === "\\") escapes++;
    if (escapes % 2 === 0) return end;
  }
  return text.length;
}
