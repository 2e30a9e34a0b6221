/** The page of one master: how it sees itself and the others, live; the history of a key; the proofs against liars. */
import type { ServerResponse } from "node:http";
import { toByteString, toHex } from "../base/bytes.ts";
import { encodeEvidence, statementsOf } from "../consensus/evidence.ts";
import { quorumSize } from "../consensus/membership.ts";
import type { Backend } from "../gateway/backend.ts";
import type { TraceEvent } from "../replica/contract.ts";
import type { MemberOverview, Overview } from "../replica/overview.ts";
import { readTerm } from "../replica/term.ts";
import { rangeOf } from "../store/range-request.ts";
import type { StoredRecord } from "../store/record.ts";
import type { KeyHistory, KeyVersion, LiveView, MasterView, Proof } from "./contract.ts";
import { Recent } from "./recent.ts";
import { PageServer, sendJson } from "./server.ts";

const INTERVAL_MS = 1_000;
/** Pages that are open at one time. */
const LISTENERS_MAX = 16;
/** A page that has read nothing for so long has to connect again. */
const UNREAD_SIZE_MAX_BYTES = 1024 * 1024;
/** What one look at a key reads at most: all that the master does waits for it. */
const VERSIONS_MAX = 50;
const VERSIONS_SIZE_MAX_BYTES = 4 * 1024 * 1024;
const TEXT_SIZE_MAX_BYTES = 4096;
/** Links that are down for a moment are no news. */
const AWAY_MS = 500;

const KEYS_SHOWN = 20;

/** Of a master that has just become one. */
const UNSEEN: MemberOverview = {
  linked: false,
  silentMs: undefined,
  decided: 0,
  agrees: undefined,
  isSuspect: false,
  refusedWork: 0,
};

export interface MasterPageOptions {
  readonly token: string;
  readonly backend: Backend;
  readonly overview: () => Overview;
  /** Longest that a request waited since this was asked last. */
  readonly takeLongestWaitMs: () => number;
  /** Told of a fault of this program, which is no reason to end a master. */
  readonly onFault: (error: unknown) => void;
}

export class MasterPage {
  readonly #options: MasterPageOptions;
  readonly #self: string;
  readonly #recent: Recent;
  readonly #server: PageServer;
  readonly #listeners = new Set<ServerResponse>();
  /** By member: what comparing its state with the own one gave last. */
  readonly #agreed: (boolean | undefined)[] = [];
  readonly #away = new Set<string>();
  #timer: NodeJS.Timeout | undefined;

  constructor(options: MasterPageOptions) {
    this.#options = options;
    const { backend } = options;
    this.#self = backend.members().find(({ id }) => id === backend.memberId)!.name;
    this.#recent = new Recent((member) => this.#nameOf(member), this.#self);
    this.#server = new PageServer(options.token, {
      "GET /api/live": (_request, response) => this.#listen(response),
      "GET /api/key": ({ query }, response) => this.#sendHistory(query.get("key") ?? "", response),
      "GET /api/keys": ({ query }, response) => this.#sendKeys(query.get("prefix") ?? "", response),
      "GET /api/proofs": (_request, response) => sendJson(response, { caught: this.#proofs() }),
    });
  }

  #nameOf(member: number): string {
    return this.#options.backend.nameOf(member);
  }

  trace(event: TraceEvent): void {
    this.#recent.trace(event);
  }

  /** So many requests of clients got no agreement. */
  requestFailed(count: number): void {
    this.#recent.failed(count);
  }

  /** Rejects when the address cannot be listened on. */
  async listen(address: { readonly host: string; readonly port: number }): Promise<number> {
    const port = await this.#server.listen(address);
    this.#timer = setInterval(() => {
      try {
        this.#tick();
      } catch (error) {
        this.#options.onFault(error);
      }
    }, INTERVAL_MS).unref();
    return port;
  }

  close(): Promise<void> {
    clearInterval(this.#timer);
    return this.#server.close();
  }

  #tick(): void {
    const { backend, overview, takeLongestWaitMs } = this.#options;
    const nowMs = Date.now();
    const { lastDecided } = backend.status();
    const sample = this.#recent.sample(nowMs, {
      revision: backend.store.revision,
      lastDecided,
      waitMs: takeLongestWaitMs(),
      isServing: backend.unavailable() === undefined,
    });
    this.#recent.waitsFor(overview().restraints.find(({ from }) => from === "fast_path")?.member);
    const masters = this.#masters(nowMs);
    for (const { name, isSelf, isLinked, silentMs } of masters) {
      const isAway = !isSelf && !isLinked && (silentMs ?? 0) > AWAY_MS;
      if (isAway === this.#away.has(name)) continue;
      if (isAway) this.#away.add(name);
      else this.#away.delete(name);
      this.#recent.note(isAway ? `${name} can not be reached` : `${name} is back`, isAway);
    }
    const happenings = this.#recent.takeNews();
    if (this.#listeners.size === 0) return;
    const view = this.#view(nowMs, masters);
    const message = messageOf({ ...view, isFirst: false, samples: [sample], happenings });
    for (const listener of this.#listeners) {
      if (listener.writableLength > UNREAD_SIZE_MAX_BYTES) listener.destroy();
      else listener.write(message);
    }
  }

  #listen(response: ServerResponse): void {
    if (this.#listeners.size >= LISTENERS_MAX) {
      sendJson(response, { error: `${LISTENERS_MAX} pages are open already: close one` }, 503);
      return;
    }
    this.#server.keep(response);
    this.#listeners.add(response);
    response.on("close", () => this.#listeners.delete(response));
    response.writeHead(200, { "content-type": "text/event-stream" });
    const nowMs = Date.now();
    const { samples, happenings } = this.#recent;
    const view = this.#view(nowMs, this.#masters(nowMs));
    response.write(messageOf({ ...view, isFirst: true, samples, happenings }));
  }

  #view(nowMs: number, masters: readonly MasterView[]): Omit<LiveView, "isFirst" | "samples" | "happenings"> {
    const { backend, overview } = this.#options;
    const { store } = backend;
    const { errors, regency, leaderId, quotaBytes } = backend.status();
    const members = backend.members();
    return {
      atMs: nowMs,
      master: this.#self,
      serving: backend.unavailable() === undefined,
      isShutOut: backend.unavailable() === "shutOut",
      problems: errors,
      leader: members.find(({ id }) => id === leaderId)?.name ?? null,
      regency: readTerm(regency).regency,
      electedBy: overview().electedBy.map((member) => this.#nameOf(member)),
      quorum: quorumSize(members.filter(({ isLearner }) => !isLearner).length),
      revision: store.revision,
      keyCount: store.keyCount,
      dataSizeBytes: store.quotaUsedBytes,
      quotaBytes,
      checkedAtMs: backend.stateCheck().checkedAtMs,
      masters,
      caught: backend.convictions.map(({ member, what, by, atMs }) => ({
        master: this.#nameOf(member),
        what,
        by: this.#nameOf(by),
        atMs,
        isMember: members.some(({ number }) => number === member),
      })),
    };
  }

  #masters(nowMs: number): MasterView[] {
    const { backend, overview } = this.#options;
    const { members, restraints } = overview();
    const voters = backend.members().filter(({ isLearner }) => !isLearner);
    return voters.map(({ id, name, number: member }, place) => {
      const seen = members[place] ?? UNSEEN;
      const isSelf = id === backend.memberId;
      this.#agreed[member] = seen.agrees ?? this.#agreed[member];
      return {
        name,
        isSelf,
        isLinked: isSelf || seen.linked,
        silentMs: isSelf ? 0 : seen.silentMs === undefined ? null : Math.round(seen.silentMs),
        behindMs: isSelf ? 0 : this.#recent.behindMs(seen.decided, nowMs),
        agrees: isSelf || (this.#agreed[member] ?? null),
        isSuspect: seen.isSuspect,
        refusedWork: seen.refusedWork,
        faults: this.#recent.faultsOf(member),
        isBarred: restraints.some((one) => one.member === member && one.from === "leading"),
        isSlow: this.#recent.isSlow(member),
        dissents: backend.dissents.filter((one) => one.member === member).map(({ what }) => what),
      };
    });
  }

  #sendHistory(key: string, response: ServerResponse): void {
    const { backend } = this.#options;
    if (backend.unavailable(true) !== undefined) {
      sendJson(response, { error: "this master has no state to read from now" }, 503);
      return;
    }
    const versions: KeyVersion[] = [];
    let sizeBytes = 0;
    let isCut = false;
    for (const record of backend.store.versions(toByteString(Buffer.from(key)))) {
      isCut = versions.length === VERSIONS_MAX || sizeBytes > VERSIONS_SIZE_MAX_BYTES;
      if (isCut) break;
      versions.push(this.#versionOf(record));
      sizeBytes += record.bytes.length;
    }
    sendJson(response, { versions, isCut } satisfies KeyHistory);
  }

  /** The first keys that begin so. */
  #sendKeys(prefix: string, response: ServerResponse): void {
    const from = toByteString(Buffer.from(prefix));
    const first = rangeOf(from || "\0", "\0", { limit: KEYS_SHOWN, keysOnly: true });
    const { kvs } = this.#options.backend.store.range(first);
    const keys = kvs
      .map(({ key }) => Buffer.from(key, "latin1").toString())
      .filter((key) => key.startsWith(prefix));
    sendJson(response, { keys });
  }

  #versionOf(record: StoredRecord): KeyVersion {
    const { backend } = this.#options;
    const { type, modRevision, timeMs, value } = record;
    return {
      type,
      revision: modRevision,
      atMs: timeMs,
      author: backend.store.permits.masterOf(record.author)?.name ?? null,
      sizeBytes: value.length,
      text: textOf(value),
      isCut: value.length > TEXT_SIZE_MAX_BYTES,
    };
  }

  #proofs(): Proof[] {
    return this.#options.backend.convictions.map(({ member, what, by, atMs, evidence }) => {
      const signed = ({ statement, signature }: (typeof evidence)["first"]) => ({
        statement: toHex(statement),
        signature: toHex(signature),
      });
      return {
        master: this.#nameOf(member),
        what,
        at: new Date(atMs).toISOString(),
        by: this.#nameOf(by),
        evidence: toHex(encodeEvidence(evidence)),
        statements: statementsOf(evidence).map(signed),
      };
    });
  }
}

function messageOf(view: LiveView): string {
  return `data: ${JSON.stringify(view)}\n\n`;
}

/** The beginning of a value; null where it is no text. */
function textOf(value: Uint8Array): string | null {
  try {
    // Half a character may be left at the end.
    const stream = value.length > TEXT_SIZE_MAX_BYTES;
    const decoder = new TextDecoder("utf-8", { fatal: true });
    const text = decoder.decode(value.subarray(0, TEXT_SIZE_MAX_BYTES), { stream });
    // biome-ignore lint/suspicious/noControlCharactersInRegex: they are what tells bytes from text
    return /[\u0000-\u0008\u000e-\u001f]/.test(text) ? null : text;
  } catch {
    return null;
  }
}
