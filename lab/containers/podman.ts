/** podman with a store, a config and a network of its own: nothing that others have is seen or touched. */
import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** Low, as on many hosts. Soft and hard ones are the same, for podman 4.3 takes the one for the other in pods. */
const LIMIT = "4096:4096";

/** Without a time to stop: podman 4.3 fails where a container ends by itself just when that is over. */
export const REMOVE_CONTAINERS = [
  ["pod", "rm", "--all", "--force", "--time=0"],
  ["rm", "--all", "--force", "--time=0"],
] as const;

/** Throws an Error with what podman says. */
export class Podman {
  readonly #options: readonly string[];
  readonly #environment: NodeJS.ProcessEnv;
  readonly #network = `kmmr-lab-${process.pid}`;

  constructor(folder: string) {
    const config = join(folder, "containers.conf");
    const networks = join(folder, "networks");
    mkdirSync(networks, { recursive: true });
    writeFileSync(
      config,
      `[containers]
default_ulimits = ["nofile=${LIMIT}", "nproc=${LIMIT}"]
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
[network]
network_config_dir = "${networks}"
`,
    );
    this.#options = ["--root", join(folder, "store"), "--runroot", join(folder, "run")];
    this.#environment = { ...process.env, CONTAINERS_CONF: config };
  }

  run(...parameters: readonly string[]): string {
    try {
      return execFileSync("podman", [...this.#options, ...parameters], {
        env: this.#environment,
        encoding: "utf8",
        stdio: ["ignore", "pipe", "pipe"],
      }).trim();
    } catch (error) {
      const said = error instanceof Error && "stderr" in error ? String(error.stderr) : String(error);
      throw new Error(`podman ${parameters.join(" ")}: ${said.trim()}`);
    }
  }

  /** Makes the network; returns the first three numbers of its addresses. This machine is .1 in it. */
  makeNetwork(): string {
    this.run("network", "create", this.#network);
    const format = "{{range .Subnets}}{{.Gateway}}{{end}}";
    return this.run("network", "inspect", this.#network, "--format", format).replace(/\.\d+$/, "");
  }

  /** Options that give a container this address. */
  at(address: string): string[] {
    return ["--network", this.#network, "--ip", address];
  }

  /** A container's state and the last lines of its log, for who has to find out why it does not serve. Never throws. */
  lastWords(container: string): string {
    const said = (...parameters: readonly string[]) => {
      const all = [...this.#options, ...parameters, container];
      const { stdout, stderr } = spawnSync("podman", all, { env: this.#environment, encoding: "utf8" });
      return `${stdout}${stderr}`.trim();
    };
    const state =
      "{{.State.Status}}, exit code {{.State.ExitCode}}, {{.RestartCount}} restarts {{.State.Error}}";
    return `${said("inspect", "--format", state)}\n${said("logs", "--tail=4")}`;
  }

  /** Ends and removes all that was made; never throws. */
  removeAll(): void {
    const remove = (...parameters: readonly string[]) =>
      spawnSync("podman", [...this.#options, ...parameters], { env: this.#environment, stdio: "ignore" });
    for (const command of REMOVE_CONTAINERS) remove(...command);
    remove("network", "rm", "--force", this.#network);
    remove("rmi", "--all", "--force");
  }
}
