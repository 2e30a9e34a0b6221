/**
 * `npm run image`: a container image with one master in it, as an archive that podman, Docker and containerd load. It is
 * made from what `npm ci` has installed and from this machine's C library, by no container program and without a registry:
 * Node, the libraries that it loads, the built code and the packages that this needs. No shell, no package manager.
 *
 * The same commit on a machine with the same libraries gives the same digest.
 */
import { execFileSync, spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import {
  chmodSync,
  copyFileSync,
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, extname, join, relative, resolve, sep } from "node:path";
import { parseArgs } from "node:util";
import { gzipSync } from "node:zlib";
import {
  billOfMaterials,
  type Package,
  placeInImage,
  productPackages,
  sharedObjects,
  systemPackageOf,
} from "./image-contents.ts";

const root = resolve(import.meta.dirname, "..");
const HOME = "opt/kmmr";
/** A user that no system gives to anybody; the image starts as any other, too. */
const USER = "65532:65532";
const ARCHITECTURES: Readonly<Record<string, string>> = { x64: "amd64", arm64: "arm64" };
/** What of a package is needed when it runs; addons are chosen one by one. */
const NEEDED = new Set([".js", ".cjs", ".mjs", ".json"]);
const LICENCE = /^licen[cs]e/i;
const NEVER_NEEDED = /^(tests?|bench(marks?)?|examples?)$/;

interface Blob {
  readonly mediaType: string;
  readonly digest: string;
  readonly size: number;
}

interface Layer extends Blob {
  /** Digest of the layer before it was compressed. */
  readonly diffId: string;
}

function digestOf(bytes: Uint8Array): string {
  return `sha256:${createHash("sha256").update(bytes).digest("hex")}`;
}

/** An archive of a folder that says nothing of this machine: no names, no times, no owners. */
function tar(folder: string, file: string): void {
  const same = [
    "--sort=name",
    "--mtime=@0",
    "--owner=0",
    "--group=0",
    "--numeric-owner",
    "--mode=u=rwX,go=rX",
  ];
  const env = { ...process.env, LC_ALL: "C" };
  execFileSync("tar", ["--format=ustar", ...same, "-C", folder, "-cf", file, "."], { env });
}

function put(folder: string, path: string, text: string): void {
  mkdirSync(dirname(join(folder, path)), { recursive: true });
  writeFileSync(join(folder, path), text);
}

function copy(from: string, folder: string, path: string): void {
  mkdirSync(dirname(join(folder, path)), { recursive: true });
  copyFileSync(from, join(folder, path));
}

/** Symbols for a debugger are a fifth of Node, and most of a C++ library that was built by hand. */
function copyStripped(from: string, folder: string, path: string): void {
  copy(from, folder, path);
  if (spawnSync("strip", ["--strip-unneeded", join(folder, path)]).status !== 0)
    console.error(`${path} keeps its symbols: with strip (Debian: binutils) the image is smaller`);
}

/** Node and the system's libraries: a layer that stays the same from one release to the next. */
function stageSystem(folder: string, libraries: readonly string[]): void {
  copyStripped(process.execPath, folder, "usr/bin/node");
  copy(join(dirname(process.execPath), "..", "LICENSE"), folder, "usr/share/doc/node/LICENSE");
  for (const library of libraries) {
    const name = systemPackageOf(library)?.name;
    if (name === undefined) {
      copyStripped(library, folder, placeInImage(library));
      continue;
    }
    copy(library, folder, placeInImage(library));
    const licence = `usr/share/doc/${name}/copyright`;
    copy(`/${licence}`, folder, licence);
  }
  put(folder, "etc/nsswitch.conf", "hosts: files dns\n");
  for (const empty of ["etc/kmmr", "var/lib/kmmr", "tmp"])
    mkdirSync(join(folder, empty), { recursive: true });
}

/** The files of a package that are needed when it runs, from the root of the checkout. Packages inside of it are not among them. */
function neededFiles(path: string, addons: ReadonlySet<string>): string[] {
  const entries = readdirSync(join(root, path), { recursive: true, withFileTypes: true });
  return entries
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name))
    .filter((file) => {
      const folders = dirname(relative(join(root, path), file)).split(sep);
      return !folders.includes("node_modules") && !NEVER_NEEDED.test(folders[0]!);
    })
    .filter(
      (file) => NEEDED.has(extname(file)) || LICENCE.test(basename(file)) || addons.has(realpathSync(file)),
    )
    .map((file) => relative(root, file));
}

/** KmMR and its packages, as npm lays them out. */
function stageProduct(folder: string, packages: readonly Package[], addons: readonly string[]): void {
  const home = join(folder, HOME);
  for (const path of ["dist", "package.json", "LICENSE"]) {
    cpSync(join(root, path), join(home, path), {
      recursive: true,
      filter: (file) => !file.endsWith(".d.ts"),
    });
  }
  const wanted = new Set(addons);
  for (const { path } of packages) {
    for (const file of neededFiles(path, wanted)) copy(join(root, file), home, file);
  }
  // There is no /usr/bin/env to find Node with.
  put(
    home,
    "bin/kmmr.js",
    readFileSync(join(root, "bin/kmmr.js"), "utf8").replace(/^#!.*/, "#!/usr/bin/node"),
  );
  chmodSync(join(home, "bin/kmmr.js"), 0o755);
  mkdirSync(join(folder, "usr/bin"), { recursive: true });
  symlinkSync(`/${HOME}/bin/kmmr.js`, join(folder, "usr/bin/kmmr"));
}

/** An image on its way into an archive: a folder as the OCI's image layout has it. */
class ImageLayout {
  readonly #folder: string;

  constructor(folder: string) {
    this.#folder = folder;
  }

  add(mediaType: string, bytes: Uint8Array): Blob {
    const digest = digestOf(bytes);
    const path = join(this.#folder, pathOf(digest));
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, bytes);
    return { mediaType, digest, size: bytes.length };
  }

  addJson(mediaType: string, content: object): Blob {
    return this.add(mediaType, Buffer.from(JSON.stringify(content)));
  }

  addLayer(content: string): Layer {
    const file = `${content}.tar`;
    tar(content, file);
    const bytes = readFileSync(file);
    const blob = this.add("application/vnd.oci.image.layer.v1.tar+gzip", gzipSync(bytes));
    return { ...blob, diffId: digestOf(bytes) };
  }

  /** Names the image, for programs that read the layout and for those that read what `docker save` writes. */
  finish(name: string, manifest: Blob, config: Blob, layers: readonly Blob[]): void {
    const annotations = { "io.containerd.image.name": name, "org.opencontainers.image.ref.name": name };
    const index = { schemaVersion: 2, manifests: [{ ...manifest, annotations }] };
    const saved = {
      Config: pathOf(config.digest),
      RepoTags: [name],
      Layers: layers.map((layer) => pathOf(layer.digest)),
    };
    put(this.#folder, "oci-layout", JSON.stringify({ imageLayoutVersion: "1.0.0" }));
    put(this.#folder, "index.json", JSON.stringify(index));
    put(this.#folder, "manifest.json", JSON.stringify([saved]));
  }
}

function pathOf(digest: string): string {
  return join("blobs", digest.replace(":", "/"));
}

function git(...parameters: readonly string[]): string {
  return execFileSync("git", parameters, { cwd: root, encoding: "utf8" }).trim();
}

function build(out: string, scratch: string): void {
  const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as { version: string };
  const created = new Date(Number(git("log", "-1", "--format=%ct")) * 1000).toISOString();
  const { libraries, addons } = sharedObjects(root);
  const packages = productPackages(root);

  const system = join(scratch, "system");
  stageSystem(system, libraries);
  const bill = billOfMaterials({ version, created, packages, libraries, system });
  const product = join(scratch, "product");
  stageProduct(product, packages, addons);
  put(product, "usr/share/sbom/kmmr.cdx.json", bill);

  const layout = new ImageLayout(join(scratch, "image"));
  const layers = [layout.addLayer(system), layout.addLayer(product)];
  const config = layout.addJson("application/vnd.oci.image.config.v1+json", {
    created,
    architecture: ARCHITECTURES[process.arch],
    os: "linux",
    config: {
      User: USER,
      Env: ["PATH=/usr/bin"],
      Entrypoint: ["/usr/bin/kmmr"],
      Cmd: ["node", "--config", "/etc/kmmr/kmmr.yaml"],
      Labels: {
        "org.opencontainers.image.title": "KmMR",
        "org.opencontainers.image.version": version,
        "org.opencontainers.image.revision": git("rev-parse", "HEAD"),
        "org.opencontainers.image.licenses": "Apache-2.0",
      },
    },
    rootfs: { type: "layers", diff_ids: layers.map(({ diffId }) => diffId) },
  });
  const mediaType = "application/vnd.oci.image.manifest.v1+json";
  const blobs = layers.map(({ diffId: _, ...blob }) => blob);
  const manifest = layout.addJson(mediaType, { schemaVersion: 2, mediaType, config, layers: blobs });
  const name = `localhost/kmmr:${version}`;
  layout.finish(name, manifest, config, layers);

  const archive = join(out, `kmmr-${version}-image.tar`);
  tar(join(scratch, "image"), archive);
  put(out, `kmmr-${version}-image.cdx.json`, bill);
  const mb = (bytes: number) => `${(bytes / 1e6).toFixed(1)} MB`;
  const unpacked = [system, product].reduce((sum, layer) => sum + statSync(`${layer}.tar`).size, 0);
  console.log(
    `${archive}: ${name}, ${mb(unpacked)}, compressed ${mb(statSync(archive).size)}\n${manifest.digest}`,
  );
}

const { values } = parseArgs({ options: { out: { type: "string", default: root } } });
const scratch = mkdtempSync(join(tmpdir(), "kmmr-image-"));
try {
  execFileSync(process.execPath, [join(root, "scripts/build.ts")], { stdio: "inherit" });
  build(resolve(values.out), scratch);
} finally {
  rmSync(scratch, { recursive: true });
}
