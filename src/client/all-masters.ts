/**
 * Asks all masters at once and believes none alone: a request goes to each, and what more than f of them answer alike is the
 * answer. It brings a name, so that the masters do it once (docs/protocol.md).
 */
import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { BACKEND_STATUS } from "../gateway/errors.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { encodeFrame, type MessageOf } from "../grpc/protobuf/message-type.ts";
import { GrpcCode } from "../grpc/status.ts";
import { CLIENT_ID_SIZE_BYTES } from "../replica/broadcast-request.ts";
import { AnswerCount } from "./answer-count.ts";
import { decodeAnswer } from "./decode-answer.ts";
import { CallError, EtcdClient, type TlsMaterial } from "./etcd-client.ts";
import { RequestError } from "./request-error.ts";

export type TxnRequest = MessageOf<typeof rpcs.txn.request.specs>;
export type TxnResponse = MessageOf<typeof rpcs.txn.response.specs>;

/** Copies of a request are taken for so long (replica/done-requests.ts). */
const TIMEOUT_MS = 5_000;
const CALL_TIMEOUT_MS = 2_000;
/** A master that could not answer is left alone for so long. */
const REST_MS = 50;
/** Requests that one master has not answered, while the others go on. */
const UNANSWERED_MAX = 1_000;
/** So often is a read asked for, each time under a new name, while its answer is lost. */
const READ_TRIES = 3;
/** The first byte of an answer that begins with its header. */
const HEADER_TAG = 0x0a;

export interface AllMastersOptions {
  /** Client endpoints, one of each master. */
  readonly endpoints: readonly string[];
  readonly tls: TlsMaterial;
  /** So many masters may lie; where it is left out, as many as so many masters stand. */
  readonly faults?: number | undefined;
  /** How long to wait for one master before it is asked again, through another connection. */
  readonly callTimeoutMs?: number;
  /** Hears of each answer of a master, by its place, how long it took there by that master's clock. */
  readonly answered?: (master: number, tookMs: number) => void;
}

interface Master {
  readonly client: EtcdClient;
  unanswered: number;
  restsUntilMs: number;
}

/** A request on its way. */
interface Asked {
  readonly frame: Buffer;
  readonly name: { readonly client: Uint8Array; readonly number: number; readonly sentAtMs: number };
  readonly count: AnswerCount;
  /** What each master has said that was no answer to it. */
  readonly problems: string[];
  /** How many have answered for good. */
  answers: number;
  /** How many of those have said that it is done, and that they have no answer. */
  gone: number;
  /** Asks for the same under a new name, where that does no harm. */
  readonly again: (() => Promise<TxnResponse>) | undefined;
  isOver: boolean;
  readonly resolve: (response: TxnResponse) => void;
  readonly reject: (error: Error) => void;
}

export class AllMasters {
  readonly #masters: readonly Master[];
  readonly #faults: number;
  readonly #answered: AllMastersOptions["answered"];
  #number = 0;
  #isClosed = false;

  constructor({ endpoints, tls, faults, callTimeoutMs = CALL_TIMEOUT_MS, answered }: AllMastersOptions) {
    this.#masters = endpoints.map((endpoint) => ({
      client: new EtcdClient(endpoint, tls, callTimeoutMs),
      unanswered: 0,
      restsUntilMs: 0,
    }));
    this.#faults = faults ?? Math.floor((endpoints.length - 1) / 3);
    this.#answered = answered;
  }

  /** Ends all connections. What is not answered by then fails at the end of its time. */
  close(): void {
    this.#isClosed = true;
    for (const { client } of this.#masters) client.close();
  }

  /** Has a transaction done, be it an empty one, within 5 s. Throws RequestError. */
  async ask(request: TxnRequest): Promise<TxnResponse> {
    const frame = encodeFrame(rpcs.txn.request, request);
    return this.#ask(frame, performance.now() + TIMEOUT_MS, onlyReads(request) ? READ_TRIES : 1);
  }

  #ask(frame: Buffer, untilMs: number, tries: number): Promise<TxnResponse> {
    return new Promise((resolve, reject) => {
      this.#number += 1;
      const asked: Asked = {
        frame,
        // Drawn for each: a master that could guess a name would have a read done early, and all would answer with that.
        name: { client: randomBytes(CLIENT_ID_SIZE_BYTES), number: this.#number, sentAtMs: Date.now() },
        count: new AnswerCount(this.#faults),
        problems: [],
        answers: 0,
        gone: 0,
        again: tries > 1 ? () => this.#ask(frame, untilMs, tries - 1) : undefined,
        isOver: false,
        resolve,
        reject,
      };
      const timer = setTimeout(
        () => this.#giveUp(asked, "in time"),
        Math.max(untilMs - performance.now(), 1),
      );
      for (const [place, master] of this.#masters.entries()) {
        void this.#send(asked, place, master).finally(() => {
          if (asked.isOver) clearTimeout(timer);
        });
      }
    });
  }

  /** Sends one master its copy, again if need be, until it or enough others have answered. */
  async #send(asked: Asked, place: number, master: Master): Promise<void> {
    while (!asked.isOver && !this.#isClosed) {
      const restMs = master.restsUntilMs - performance.now();
      if (restMs > 0 || master.unanswered >= UNANSWERED_MAX) {
        await sleep(Math.max(restMs, REST_MS));
        continue;
      }
      master.unanswered += 1;
      try {
        const { frame, name } = asked;
        const { message, tookMs } = await master.client.callNamed(
          rpcs.txn.path,
          frame,
          name,
          () => !asked.isOver,
        );
        this.#answered?.(place, tookMs);
        if (!asked.isOver) this.#take(asked, place, sharedWordsOf(message), () => believe(asked, message));
        return;
      } catch (error) {
        const { message, code, mayBeDone } = callErrorOf(error);
        asked.problems[place] = `${master.client.endpoint}: ${message}`;
        // Its last word, and like no other: others may have the answer. A rest would give a liar all next requests first.
        const isGone = message === BACKEND_STATUS.answerGone.message;
        if (isGone) this.#noteGone(asked);
        if (isGone || isOfRequest(code, message)) {
          const refuse = () => asked.reject(new RequestError(message, mayBeDone));
          this.#take(asked, place, isGone ? `gone at ${place}` : `${code} ${message}`, refuse);
          return;
        }
        // What is left of a connection that went wrong may keep the next request waiting.
        if (code === undefined) master.client.close();
        master.restsUntilMs = performance.now() + REST_MS;
      } finally {
        master.unanswered -= 1;
      }
    }
  }

  /** Where too few correct masters have the answer, more than f say that it is gone. Until the new try ends, this one still may. */
  #noteGone(asked: Asked): void {
    if (!asked.isOver && ++asked.gone === this.#faults + 1) asked.again?.().then(asked.resolve, asked.reject);
  }

  #take(asked: Asked, place: number, answer: string, end: () => void): void {
    if (asked.isOver) return;
    asked.answers += 1;
    if (asked.count.isRight(place, answer)) {
      asked.isOver = true;
      end();
    } else if (asked.answers === this.#masters.length) this.#giveUp(asked, "alike");
  }

  #giveUp(asked: Asked, what: string): void {
    if (asked.isOver) return;
    asked.isOver = true;
    // The next try has the last word.
    if (asked.again !== undefined && asked.gone > this.#faults) return;
    const needed = `${this.#faults + 1} of ${this.#masters.length} masters`;
    const problems = asked.problems.map((problem) => `\n  ${problem}`).join("");
    asked.reject(new RequestError(`not answered ${what} by ${needed}${problems}`, true));
  }
}

/**
 * What correct masters say alike in an answer: who answers, and in which regency, is a master's own affair. Only the header is
 * decoded, for a liar's answer can have millions of parts. Throws CallError.
 */
function sharedWordsOf(message: Buffer): string {
  const [tag, sizeBytes = 0] = message;
  const end = tag === HEADER_TAG && sizeBytes < 0x80 ? 2 + sizeBytes : 0;
  const { header } = decodeAnswer(rpcs.txn.response, message.subarray(0, end));
  return `at ${header?.revision ?? 0} ${message.toString("latin1", end)}`;
}

function onlyReads({ success = [], failure = [] }: TxnRequest): boolean {
  return [...success, ...failure].every((op) => Object.keys(op).every((kind) => kind === "request_range"));
}

/** Ends a request with what more than f have said. */
function believe({ resolve, reject }: Asked, message: Buffer): void {
  try {
    const { header, ...rest } = decodeAnswer(rpcs.txn.response, message);
    resolve({ header: { revision: header?.revision ?? 0 }, ...rest });
  } catch (error) {
    reject(new RequestError(callErrorOf(error).message, true));
  }
}

function callErrorOf(error: unknown): CallError {
  return error instanceof CallError ? error : new CallError(String(error), { mayBeDone: true });
}

/** Whether a master has said this of the request, and not of itself or of its copy alone. */
function isOfRequest(code: number | undefined, message: string): boolean {
  if (code === undefined || code === GrpcCode.unavailable || code === GrpcCode.canceled) return false;
  return message !== BACKEND_STATUS.tooManyRequests.message;
}
