/**
 * Certificates of the client port, read again when their files change, so that they can be renewed while the
 * process runs.
 */
import { readFileSync, statSync } from "node:fs";
import type { GatewayTls } from "../gateway/listener.ts";
import { type Config, ConfigError } from "./config.ts";
import { fileProblem } from "./folder.ts";
import { authorityProblem, endOfCertificates, pairProblems } from "./key-pair.ts";
import type { Logger } from "./logger.ts";

const CHECK_INTERVAL_MS = 30_000;
const DAY_MS = 24 * 60 * 60 * 1000;
/** From so long before they end this master says so, once a day. */
const WARN_BEFORE_MS = 30 * DAY_MS;

/** Reads and checks what the config names; undefined when clients speak plain HTTP. Throws ConfigError. */
export function readClientTls(client: Config["client"]): GatewayTls | undefined {
  const { certFile, keyFile, caFile } = client;
  if (certFile === undefined || keyFile === undefined) return undefined;
  const problems: string[] = [];
  const read = (key: string, fileName: string): Buffer => {
    try {
      return readFileSync(fileName);
    } catch (error) {
      problems.push(`client.${key}: ${fileName}: ${fileProblem(error)}`);
      return Buffer.alloc(0);
    }
  };
  const cert = read("certFile", certFile);
  const key = read("keyFile", keyFile);
  const ca = caFile === undefined ? undefined : read("caFile", caFile);
  if (problems.length > 0) throw new ConfigError(problems);
  const pair = pairProblems(cert, key);
  if (pair.cert !== undefined) problems.push(`client.certFile: ${certFile}: ${pair.cert}`);
  if (pair.key !== undefined) problems.push(`client.keyFile: ${keyFile}: ${pair.key}`);
  const authority = ca && authorityProblem(ca);
  if (authority !== undefined) problems.push(`client.caFile: ${caFile}: ${authority}`);
  if (problems.length > 0) throw new ConfigError(problems);
  const {
    requireClientCert = true,
    tlsMinVersion: minVersion,
    tlsMaxVersion: maxVersion,
    tlsCiphers: ciphers,
  } = client;
  return { cert, key, ...(ca && { ca }), requireClientCert, minVersion, maxVersion, ciphers };
}

function endOfAny(tls: GatewayTls | undefined): number {
  return Math.min(...[tls?.cert, tls?.ca].map((text) => endOfCertificates(text ?? "")));
}

/** Looks now and then whether the files changed, and hands on what they hold then. */
export class ClientTlsWatch {
  readonly #client: Config["client"];
  readonly #renew: (settings: GatewayTls) => void;
  readonly #logger: Logger;
  #state: string;
  #endsAtMs: number;
  #warnedAtMs = 0;
  readonly #timer: NodeJS.Timeout;

  constructor(client: Config["client"], renew: (settings: GatewayTls) => void, logger: Logger) {
    this.#client = client;
    this.#renew = renew;
    this.#logger = logger;
    this.#state = this.#fileState();
    this.#endsAtMs = endOfAny(readClientTls(client));
    this.#warn();
    this.#timer = setInterval(() => this.check(), CHECK_INTERVAL_MS).unref();
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  /** When the first certificate in use ends, in ms since 1970; infinity without any. */
  get endsAtMs(): number {
    return this.#endsAtMs;
  }

  #warn(): void {
    const nowMs = Date.now();
    if (this.#endsAtMs - nowMs > WARN_BEFORE_MS || nowMs - this.#warnedAtMs < DAY_MS) return;
    this.#warnedAtMs = nowMs;
    this.#logger.warn("certificates of the client port end soon: kmmr certificates renew makes new ones", {
      endsAt: new Date(this.#endsAtMs).toISOString(),
    });
  }

  /** Times and sizes of all files; a renewal changes them. */
  #fileState(): string {
    const { certFile, keyFile, caFile } = this.#client;
    return [certFile, keyFile, caFile]
      .map((fileName) => {
        const state = fileName === undefined ? undefined : statSync(fileName, { throwIfNoEntry: false });
        return `${state?.mtimeMs} ${state?.size} ${state?.ino}`;
      })
      .join();
  }

  check(): void {
    this.#warn();
    try {
      const state = this.#fileState();
      if (state === this.#state) return;
      const settings = readClientTls(this.#client);
      if (settings === undefined) return;
      this.#renew(settings);
      this.#state = state;
      this.#endsAtMs = endOfAny(settings);
      this.#logger.info("client certificates read again");
    } catch (error) {
      // Maybe only one of the files is written yet, or they can not be looked at: the old ones stay in use, the next check
      // tries again.
      this.#logger.warn("changed client certificates cannot be used", {
        error: error instanceof Error ? error.message : String(error),
      });
    }
  }
}
