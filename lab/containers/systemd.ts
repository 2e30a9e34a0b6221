/** A host with systemd, as a container: this machine's programs, with an /etc and a /var of its own. */
import {
  copyFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  realpathSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join, resolve } from "node:path";
import { eventually } from "../kubernetes/eventually.ts";
import type { Podman } from "./podman.ts";

const SYSTEMD = "/lib/systemd/systemd";
const BOOT_TIMEOUT_S = 60;
const root = resolve(import.meta.dirname, "../..");

export function hasSystemd(): boolean {
  return existsSync(SYSTEMD);
}

/** Starts one with `kmmr` installed and the files of a master in /etc/kmmr, and waits until its systemd answers. */
export async function startHost(
  podman: Podman,
  name: string,
  address: string,
  folder: string,
  files: string,
): Promise<void> {
  const system = join(folder, name);
  for (const path of ["etc/systemd/system", "var/lib", "run", "tmp", "proc", "sys", "dev", "usr"]) {
    mkdirSync(join(system, path), { recursive: true });
  }
  for (const link of ["bin", "sbin", "lib", "lib64"]) symlinkSync(`usr/${link}`, join(system, link));
  for (const file of ["passwd", "group", "nsswitch.conf", "os-release"]) {
    copyFileSync(join("/etc", file), join(system, "etc", file));
  }
  // With it this is no first boot, at which systemd would enable whatever it finds.
  writeFileSync(join(system, "etc/machine-id"), `${"4b".repeat(16)}\n`);
  cpSync(files, join(system, "etc/kmmr"), { recursive: true });

  const local = join(folder, `${name}-local`);
  mkdirSync(join(local, "bin"), { recursive: true });
  mkdirSync(join(local, "lib/kmmr"), { recursive: true });
  writeFileSync(join(local, "bin/node"), "");
  symlinkSync("../lib/kmmr/bin/kmmr.js", join(local, "bin/kmmr"));
  const packages = realpathSync(join(root, "node_modules"));
  const mounts = [
    "/usr:/usr",
    `${local}:/usr/local`,
    `${root}:/usr/local/lib/kmmr`,
    `${packages}:${packages}`,
    `${realpathSync(process.execPath)}:/usr/local/bin/node`,
  ];
  podman.run(
    "run",
    "--detach",
    `--name=${name}`,
    "--privileged",
    "--systemd=always",
    ...podman.at(address),
    ...mounts.map((mount) => `--volume=${mount}:ro`),
    "--rootfs",
    system,
    SYSTEMD,
  );
  await eventually(`systemd of ${name} answers`, BOOT_TIMEOUT_S, async () =>
    podman.run("exec", name, "systemctl", "show", "--property=Version"),
  );
}
