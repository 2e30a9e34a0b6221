/** The image's bill of materials is made from the lock file; here it is held against the image's own files. */
import type { Podman } from "./podman.ts";

/** Runs in the image. Other files named package.json lie deeper in a package. */
const LIST = String.raw`
const found = fs.readdirSync("/opt", { recursive: true })
  .filter((path) => /node_modules\/(@[^/]+\/)?[^/@]+$/.test(path))
  .map((path) => require("/opt/" + path + "/package.json"));
const named = require("/usr/share/sbom/kmmr.cdx.json").components.filter(({ purl }) => /^pkg:(npm|generic)\//.test(purl));
const all = [[{ name: "node", version: process.versions.node }, ...found], named];
JSON.stringify(all.map((list) => list.map(({ name, version }) => name + "@" + version)))`;

/** Returns how many packages of npm the image has. Throws an Error if the bill names others, or another Node. */
export function checkBill(podman: Podman, image: string): number {
  const text = podman.run("run", "--rm", "--network=none", "--entrypoint=/usr/bin/node", image, "-p", LIST);
  const [found, named] = JSON.parse(text) as [string[], string[]];
  const wrong = [
    ...found.filter((one) => !named.includes(one)).map((one) => `lacks ${one}`),
    ...named.filter((one) => !found.includes(one)).map((one) => `names ${one}, which is not there`),
  ];
  if (wrong.length > 0) throw new Error(`the bill of materials ${wrong.join("; ")}`);
  return found.length - 1;
}
