/** What an HTTP request asks for. */

/** As a proxy writes it. */
const SCHEME_AND_HOST = /^https?:\/\/[^/?]*/i;

/** Its path as it is written, and its query. Not by `URL`, which takes a quarter of a second for a host name of 16 KB that is made for that. */
export function splitTarget(target: string): { readonly path: string; readonly query: URLSearchParams } {
  const local = target.replace(SCHEME_AND_HOST, "");
  const at = local.indexOf("?");
  return {
    path: at < 0 ? local : local.slice(0, at),
    query: new URLSearchParams(at < 0 ? "" : local.slice(at)),
  };
}
