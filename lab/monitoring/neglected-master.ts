/** A master whose certificate ends and whose clock goes wrong. The demo has neither, so this one is started without it. */
import "reflect-metadata";
import type { ChildProcess } from "node:child_process";
import { KeyObject, webcrypto } from "node:crypto";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { X509CertificateGenerator } from "@peculiar/x509";
import { parse, stringify } from "yaml";
import { freePort } from "../../src/cli/free-ports.ts";
import { EtcdClient } from "../../src/client/etcd-client.ts";
import { type ClusterMember, configFileOf } from "../clusters/cluster.ts";
import { isAlive, logTail, spawnLogged, stopChild } from "../clusters/processes.ts";
import { faketimeLibrary, withClock, writeClock } from "../robustness/machines.ts";
import { comes, PATIENCE_MS } from "./checks.ts";
import type { Scene } from "./faults.ts";
import { becomes } from "./moves.ts";

const COMMAND = fileURLToPath(new URL("../../src/cli/main.ts", import.meta.url));
const HAS_FAKETIME = faketimeLibrary() !== undefined;
const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
const DAY_MS = 86_400_000;
/** On either side of the alert's 30 days. */
const DAYS_LEFT = { short: 29, enough: 31 };
const BEHIND_SECONDS = 5;

export class NeglectedMaster {
  readonly #scene: Scene;
  /** Neither among those that die, nor the client's. */
  readonly #member: ClusterMember;
  #child: ChildProcess | undefined;

  constructor(scene: Scene) {
    this.#scene = scene;
    this.#member = scene.cluster.members.at(-2)!;
  }

  /** Beside its config, whose paths are relative. */
  #file(ending: string): string {
    return join(dirname(configFileOf(this.#member)), `neglected.${ending}`);
  }

  #setClock(aheadSeconds: number): void {
    writeClock(this.#file("clock"), aheadSeconds);
  }

  async #writeCertificate(days: number): Promise<void> {
    const keys = await webcrypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]);
    const certificate = await X509CertificateGenerator.createSelfSigned({
      name: `CN=${this.#member.name}`,
      notAfter: new Date(Date.now() + days * DAY_MS),
      signingAlgorithm: ALGORITHM,
      keys,
    });
    const key = KeyObject.from(keys.privateKey).export({ type: "pkcs8", format: "pem" });
    writeFileSync(this.#file("key"), key, { mode: 0o600 });
    writeFileSync(this.#file("crt"), certificate.toString("pem"));
  }

  /** With TLS on another port. The old one has its metrics, so that Prometheus finds it where it was. */
  async #startAnew(): Promise<void> {
    const { name, pid, clientUrl } = this.#member;
    this.#scene.cluster.kill(name);
    await comes(async () => !isAlive(pid!));
    const client = {
      listen: `https://127.0.0.1:${await freePort()}`,
      certFile: this.#file("crt"),
      keyFile: this.#file("key"),
      requireClientCert: false,
    };
    const config = parse(readFileSync(configFileOf(this.#member), "utf8"));
    writeFileSync(this.#file("yaml"), stringify({ ...config, client, metrics: { listen: clientUrl } }));
    this.#setClock(0);
    const clock = HAS_FAKETIME ? withClock(this.#file("clock")) : [];
    const command = [...clock, process.execPath, COMMAND, "node", "--config", this.#file("yaml")];
    this.#child = spawnLogged(this.#file("log"), command[0]!, command.slice(1));
    // libfaketime leaves them behind where a process is killed.
    const left = [`faketime_shm_${this.#child.pid}`, `sem.faketime_sem_${this.#child.pid}`];
    process.once("exit", () => {
      for (const file of left) rmSync(join("/dev/shm", file), { force: true });
    });
    // Without it all later faults would be one too many.
    const probe = new EtcdClient(clientUrl, {}, PATIENCE_MS);
    if (!(await comes(() => probe.serves())))
      throw new Error(`${name} does not serve:\n${logTail(this.#file("log"))}`);
  }

  /** Comes first. From then on its `clientUrl` takes no requests. */
  async certificateEnds(): Promise<void> {
    const signs = { alerts: ["KmmrCertificatesEnd"], about: this.#member };
    await this.#writeCertificate(DAYS_LEFT.short);
    await this.#scene.checks.fault(`a certificate has ${DAYS_LEFT.short} days`, signs, () =>
      this.#startAnew(),
    );
    await this.#writeCertificate(DAYS_LEFT.enough);
  }

  /** It is set back, and right again. */
  async clockIsOff(): Promise<void> {
    const { checks } = this.#scene;
    const board = { "Clocks behind the others": becomes(BEHIND_SECONDS, 1) };
    const signs = { alerts: ["KmmrClockOff"], board, about: this.#member };
    if (!HAS_FAKETIME) return checks.notFired("a clock is set back by libfaketime: install it", signs);
    await checks.fault(`a clock is ${BEHIND_SECONDS} s behind`, signs, () => this.#setClock(-BEHIND_SECONDS));
    this.#setClock(0);
    await checks.quiet("the clock is set", "KmmrClockOff");
  }

  /** Comes last: a master looks at its certificates only twice a minute. */
  async certificateIsNew(): Promise<void> {
    const { checks } = this.#scene;
    const what = `a certificate has ${DAYS_LEFT.enough} days`;
    await checks.quiet(what, "KmmrCertificatesEnd");
    checks.report(
      `${what}: its end is known`,
      await checks.gives("kmmr_certificate_end_timestamp_seconds < Inf"),
    );
  }

  async stop(): Promise<void> {
    if (this.#child !== undefined) await stopChild(this.#child, PATIENCE_MS);
  }
}
