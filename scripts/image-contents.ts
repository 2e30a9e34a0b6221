/** What a container image of KmMR is made of, and its software bill of materials. */
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";

/** A package of npm, as it was installed. */
export interface Package {
  /** Its folder, from the root of the checkout. */
  readonly path: string;
  readonly name: string;
  readonly version: string;
  readonly license?: string | undefined;
  /** As the lock file has it: `sha512-` and the digest in base64. */
  readonly integrity?: string | undefined;
}

interface LockedPackage {
  readonly version: string;
  readonly license?: string;
  readonly integrity?: string;
  readonly dev?: boolean;
}

/** The packages that the product needs when it runs, as the lock file names them and as far as they are installed. */
export function productPackages(root: string): Package[] {
  const lock = JSON.parse(readFileSync(join(root, "package-lock.json"), "utf8")) as {
    readonly packages: Readonly<Record<string, LockedPackage>>;
  };
  return Object.entries(lock.packages).flatMap(([path, { dev, version, license, integrity }]) => {
    if (path === "" || dev === true || !existsSync(join(root, path))) return [];
    return [{ path, name: path.replace(/^.*node_modules\//, ""), version, license, integrity }];
  });
}

/** Loads whatever a master may load, looks a name up, and prints which shared objects that took. */
const ASK_FOR_OBJECTS = `
const { createRequire } = await import("node:module");
await import(process.argv[1] + "/dist/node/member.js");
createRequire(process.argv[1] + "/dist/")("bcrypt");
await (await import("node:dns/promises")).lookup("localhost");
process.report.excludeNetwork = true;
console.log(JSON.stringify(process.report.getReport().sharedObjects));`;

export interface SharedObjects {
  /** Of the system: the loader, the C library and so on, by absolute paths. */
  readonly libraries: readonly string[];
  /** Node's addons in the packages, by absolute paths. */
  readonly addons: readonly string[];
}

/** The shared objects that a master loads on this machine. Needs `dist/`. */
export function sharedObjects(root: string): SharedObjects {
  const asked = spawnSync(process.execPath, ["--input-type=module", "-e", ASK_FOR_OBJECTS, root], {
    encoding: "utf8",
  });
  if (asked.status !== 0) throw new Error(`the built master does not load: ${asked.stderr}`);
  const objects = (JSON.parse(asked.stdout) as string[]).filter((path) => path.startsWith("/"));
  return {
    libraries: objects.filter((path) => !path.endsWith(".node")),
    addons: objects.filter((path) => path.endsWith(".node")),
  };
}

/** Where a library lies in the image. That has no ld.so.cache, so the loader looks in its own folders only. */
export function placeInImage(library: string): string {
  return /^(\/usr)?\/lib(64)?\//.test(library) ? library : join("/usr/lib", basename(library));
}

/** A package of Debian, or of a system that is made from it. */
export interface SystemPackage {
  readonly name: string;
  readonly version: string;
  readonly architecture: string;
}

function dpkgQuery(...parameters: readonly string[]): string | undefined {
  const { status, stdout } = spawnSync("dpkg-query", parameters, { encoding: "utf8" });
  return status === 0 ? stdout : undefined;
}

/** The package that a library came with; undefined where the system has no dpkg. */
export function systemPackageOf(library: string): SystemPackage | undefined {
  // Since /lib is a link to /usr/lib, some packages name the one path and some the other.
  const owner = dpkgQuery("-S", library) ?? dpkgQuery("-S", `/usr${library}`);
  if (owner === undefined) return undefined;
  // biome-ignore lint/suspicious/noTemplateCurlyInString: dpkg's own way to ask for fields.
  const fields = dpkgQuery("-W", "-f=${Package} ${Version} ${Architecture}", owner.split(": ")[0]!);
  const [name, version, architecture] = fields!.split(" ");
  return { name: name!, version: version!, architecture: architecture! };
}

/** `debian-12`, for example. */
function distribution(): { readonly id: string; readonly version: string } {
  const text = readFileSync("/etc/os-release", "utf8");
  const field = (name: string) => new RegExp(`^${name}="?([^"\n]*)`, "m").exec(text)?.[1] ?? "";
  return { id: field("ID"), version: field("VERSION_ID") };
}

function npmComponent({ name, version, license, integrity }: Package): object {
  const purl = `pkg:npm/${name.replace("@", "%40")}@${version}`;
  const [algorithm, digest] = integrity?.split("-") ?? [];
  return {
    type: "library",
    "bom-ref": purl,
    name,
    version,
    ...(algorithm === "sha512"
      ? { hashes: [{ alg: "SHA-512", content: Buffer.from(digest!, "base64").toString("hex") }] }
      : {}),
    ...(license === undefined ? {} : { licenses: [{ expression: license }] }),
    purl,
  };
}

function systemComponents(libraries: readonly string[], system: string): object[] {
  const { id, version: release } = distribution();
  const components = libraries.map((path) => {
    const found = systemPackageOf(path);
    if (found === undefined) {
      const name = placeInImage(path);
      const content = createHash("sha256")
        .update(readFileSync(join(system, name)))
        .digest("hex");
      return { type: "file", "bom-ref": name, name, hashes: [{ alg: "SHA-256", content }] };
    }
    const { name, version, architecture } = found;
    const purl = `pkg:deb/${id}/${name}@${encodeURIComponent(version)}?arch=${architecture}&distro=${id}-${release}`;
    return { type: "library", "bom-ref": purl, name, version, purl };
  });
  // Several libraries come with one package.
  return [...new Map(components.map((component) => [component["bom-ref"], component])).values()];
}

export interface Contents {
  readonly version: string;
  /** When the commit was made that the image is built from. */
  readonly created: string;
  readonly packages: readonly Package[];
  readonly libraries: readonly string[];
  /** The folder that has them as the image does. */
  readonly system: string;
}

/** The bill of materials in the form of CycloneDX: the same contents give the same text. */
export function billOfMaterials({ version, created, packages, libraries, system }: Contents): string {
  const node = process.versions.node;
  const nodePurl = `pkg:generic/node@${node}`;
  const bill = {
    $schema: "http://cyclonedx.org/schema/bom-1.5.schema.json",
    bomFormat: "CycloneDX",
    specVersion: "1.5",
    version: 1,
    metadata: {
      timestamp: created,
      component: {
        type: "container",
        "bom-ref": "kmmr",
        name: "kmmr",
        version,
        licenses: [{ license: { id: "Apache-2.0" } }],
      },
    },
    components: [
      {
        type: "platform",
        "bom-ref": nodePurl,
        name: "node",
        version: node,
        purl: nodePurl,
        cpe: `cpe:2.3:a:nodejs:node.js:${node}:*:*:*:*:*:*:*`,
      },
      ...systemComponents(libraries, system),
      ...packages.map(npmComponent),
    ],
  };
  return `${JSON.stringify(bill, null, 2)}\n`;
}
