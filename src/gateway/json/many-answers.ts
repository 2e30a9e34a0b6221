/** A stream over the JSON gateway: any number of requests, one behind the other, and of answers, a line each. */

import { BUFFER_SIZE_BYTES, fitted } from "../../grpc/held-bytes.ts";
import type { StreamEvents } from "../../grpc/http2/stream.ts";
import { TOO_SLOW } from "../../grpc/server/call-work.ts";
import type { InnerCalls, InnerReader, InnerStreamCall } from "../../grpc/server/inner-call.ts";
import type { Patience } from "../../grpc/server/patience.ts";
import type { GrpcStatus } from "../../grpc/status.ts";
import { Errand } from "../../grpc/turns.ts";
import { type Rpc, rpcs } from "../messages/etcd-api.ts";
import { lineOf } from "./answer-line.ts";
import type { Exchange } from "./exchange.ts";
import { PacedText } from "./paced-text.ts";
import { CUT_SHORT, errorLine, httpStatusOf, statusOf, tooLarge } from "./refusals.ts";
import { JSON_PART, messageOf } from "./request-text.ts";
import type { Terms } from "./terms.ts";
import { ValueSplitter } from "./value-splitter.ts";

/** Without a request these are not asked anything; for the others nothing stands for the empty request. */
const TAKES_MANY: ReadonlySet<string> = new Set([rpcs.watch.path, rpcs.leaseKeepAlive.path]);

export class ManyAnswers implements StreamEvents, InnerReader {
  readonly #exchange: Exchange;
  readonly #rpc: Rpc;
  readonly #calls: InnerCalls;
  /** Of a request in protobuf. */
  readonly #sizeBytesMax: number;
  readonly #splitter: ValueSplitter;
  readonly #call: InnerStreamCall;
  /** Not there yet where the service ends the call as it opens. */
  readonly #liftTerms: (() => void) | undefined;
  #asked = 0;
  /** While a request is not complete. */
  #patience: Patience | undefined;
  /** What came is being read, in this client's turns; no more of it comes meanwhile. */
  #isReading = false;
  /** The service takes no further requests for now. */
  #isBlocked = false;
  /** Nothing comes behind what is here. */
  #hasEnded = false;
  /** Answers that are not written yet, and what they take. */
  #answers: Buffer[] = [];
  #waitingBytes = 0;
  #text: PacedText | undefined;
  /** The service has ended the call: this comes behind the last answer. */
  #last: { readonly status: GrpcStatus | undefined } | undefined;
  #isOver = false;
  #hasBegun = false;

  constructor(exchange: Exchange, rpc: Rpc, calls: InnerCalls, terms: Terms, sizeBytesMax: number) {
    this.#exchange = exchange;
    this.#rpc = rpc;
    this.#calls = calls;
    this.#sizeBytesMax = sizeBytesMax;
    this.#splitter = new ValueSplitter((sizeBytes) => exchange.seat.memory.add(sizeBytes));
    this.#call = calls.stream(exchange, rpc.path, this);
    this.#liftTerms = terms.limitStream(exchange, this.#call);
  }

  data(chunk: Buffer): void {
    if (this.#isOver) return;
    this.#splitter.push(chunk);
    this.#read();
  }

  end(): void {
    this.#hasEnded = true;
    this.#read();
  }

  #read(): void {
    if (this.#isOver || this.#isReading || this.#isBlocked) return;
    this.#isReading = true;
    this.#exchange.pause();
    this.#calls.inTurns(this.#exchange, this.#reading.step, this.#splitter.sizeBytes);
  }

  /** One request; returns whether there may be another one. */
  readonly #readNext = (): boolean => {
    if (this.#isBlocked) {
      this.#isReading = false;
      return false;
    }
    try {
      const text = this.#splitter.next();
      if (text !== undefined) {
        this.#ask(text);
        return true;
      }
      this.#isReading = false;
      this.#readAll();
    } catch (error) {
      this.#refuse(error);
    }
    return false;
  };

  readonly #reading = new Errand(this.#readNext);

  #readAll(): void {
    const { sizeBytes } = this.#splitter;
    const textBytesMax = JSON_PART * this.#sizeBytesMax;
    if (sizeBytes > textBytesMax) this.over(tooLarge(sizeBytes, textBytesMax));
    else if (!this.#hasEnded) {
      this.#expectMore(sizeBytes > 0);
      this.#exchange.resume();
    } else if (sizeBytes > 0) this.over(CUT_SHORT);
    else {
      if (this.#asked === 0 && !TAKES_MANY.has(this.#rpc.path)) this.#ask("");
      this.#call.halfClose();
    }
  }

  #expectMore(isIncomplete: boolean): void {
    if (isIncomplete) {
      this.#patience ??= this.#calls.expect(
        () => this.#asked,
        1,
        () => this.over(TOO_SLOW),
      );
    } else {
      this.#patience?.stop();
      this.#patience = undefined;
    }
  }

  #ask(text: string): void {
    this.#asked++;
    const message = messageOf(this.#rpc.request, text);
    if (message.length > this.#sizeBytesMax) this.over(tooLarge(message.length, this.#sizeBytesMax));
    else this.#call.message(message);
  }

  #refuse(error: unknown): void {
    try {
      this.over(statusOf(error));
    } catch (fault) {
      this.#exchange.fault(fault);
    }
  }

  message(message: Buffer): void {
    if (this.#isOver) return;
    // Short answers are made in a pool, and one that waits would keep all of it.
    this.#answers.push(this.#text === undefined ? message : fitted(message));
    this.#wait(BUFFER_SIZE_BYTES + message.length);
    this.#begin(200);
    if (this.#text !== undefined) return;
    // One answer can be as long as all that was ever deleted at once.
    this.#text = new PacedText(this.#exchange, this.#calls, this.#lines(), () => this.#written());
    this.#text.start();
  }

  *#lines(): Generator<string, void, void> {
    while (this.#answers.length > 0) {
      const answers = this.#answers;
      this.#answers = [];
      // Each is let go of when it counts no more.
      answers.reverse();
      for (let answer = answers.pop(); answer !== undefined; answer = answers.pop()) {
        yield* lineOf(this.#rpc.response, answer, this.#exchange);
        // Not before: it is kept as long as its last part waits.
        this.#wait(-BUFFER_SIZE_BYTES - answer.length);
      }
    }
  }

  #written(): void {
    this.#text = undefined;
    if (this.#last !== undefined) this.over(this.#last.status);
    // What waited here may be why the service waits.
    else if (this.queuedBytes === 0) this.#call.drained();
  }

  #wait(sizeBytes: number): void {
    this.#waitingBytes += sizeBytes;
    this.#exchange.seat.memory.add(sizeBytes);
  }

  over(status: GrpcStatus | undefined): void {
    if (this.#isOver) return;
    if (this.#text !== undefined) {
      this.#last ??= { status };
      this.#call.giveUp();
      return;
    }
    if (status !== undefined) {
      this.#begin(httpStatusOf(status.code));
      this.#exchange.write(errorLine(status));
    } else if (!this.#hasBegun) this.#exchange.begin(200, 0);
    this.#exchange.finish();
    this.closed();
    // What still comes is passed over, so that the next request can.
    this.#exchange.resume();
  }

  abort(): void {
    if (this.#isOver) return;
    this.#exchange.abort();
    this.closed();
  }

  #begin(status: number): void {
    if (!this.#hasBegun) this.#exchange.begin(status);
    this.#hasBegun = true;
  }

  get queuedBytes(): number {
    return this.#exchange.queuedBytes + this.#waitingBytes;
  }

  pause(): void {
    this.#isBlocked = true;
    this.#exchange.pause();
  }

  resume(): void {
    this.#isBlocked = false;
    this.#read();
  }

  drained(): void {
    this.#text?.drained();
    if (this.queuedBytes === 0) this.#call.drained();
  }

  closed(): void {
    this.#isOver = true;
    this.#liftTerms?.();
    this.#reading.cancel();
    this.#patience?.stop();
    this.#text?.stop();
    this.#answers = [];
    this.#wait(-this.#waitingBytes);
    this.#splitter.clear();
    this.#call?.giveUp();
  }
}
