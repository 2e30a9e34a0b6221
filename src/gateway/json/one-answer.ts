/** A request and its answer over the JSON gateway. */

import { isUtf8 } from "node:buffer";
import { HeldBytes } from "../../grpc/held-bytes.ts";
import type { StreamEvents } from "../../grpc/http2/stream.ts";
import { JsonMessageError } from "../../grpc/protobuf/json-reader.ts";
import { jsonOf } from "../../grpc/protobuf/json-writer.ts";
import { TOO_SLOW } from "../../grpc/server/call-work.ts";
import type { InnerCalls, InnerUnaryCall } from "../../grpc/server/inner-call.ts";
import type { Patience } from "../../grpc/server/patience.ts";
import type { GrpcStatus } from "../../grpc/status.ts";
import { Errand } from "../../grpc/turns.ts";
import type { Rpc } from "../messages/etcd-api.ts";
import type { Exchange } from "./exchange.ts";
import { PacedText } from "./paced-text.ts";
import { refuse, statusOf, tooLarge } from "./refusals.ts";
import { JSON_PART, messageOf } from "./request-text.ts";
import type { Terms } from "./terms.ts";

/** What a client has to read of an answer in the time that it has to go on. */
const READ_BYTES_MIN = 64 * 1024;

/** Of a long answer so much is copied in one step. */
const JOINED_BYTES = 1024 * 1024;

/** The parts of an answer's text. The first ones are empty, while its pieces are joined and let go of. */
function* textOf(rpc: Rpc, pieces: Buffer[], sizeBytes: number): Generator<string, void, void> {
  const message = Buffer.allocUnsafe(sizeBytes);
  let pausedAt = sizeBytes;
  for (let at = sizeBytes; pieces.length > 0;) {
    at -= pieces.at(-1)!.length;
    pieces.pop()!.copy(message, at);
    if (pausedAt - at < JOINED_BYTES) continue;
    pausedAt = at;
    yield "";
  }
  yield* jsonOf(rpc.response, message);
}

export class OneAnswer implements StreamEvents {
  readonly #exchange: Exchange;
  readonly #rpc: Rpc;
  readonly #calls: InnerCalls;
  readonly #terms: Terms;
  /** Of a request in protobuf. */
  readonly #sizeBytesMax: number;
  readonly #body: HeldBytes;
  /** Of the answer. */
  #heldBytes = 0;
  #text: PacedText | undefined;
  /** While the request is not complete, or the answer not read. */
  #patience: Patience;
  #asking: Errand | undefined;
  #call: InnerUnaryCall | undefined;
  #liftTerms: (() => void) | undefined;
  #isOver = false;

  constructor(exchange: Exchange, rpc: Rpc, calls: InnerCalls, terms: Terms, sizeBytesMax: number) {
    this.#exchange = exchange;
    this.#rpc = rpc;
    this.#calls = calls;
    this.#terms = terms;
    this.#sizeBytesMax = sizeBytesMax;
    this.#body = new HeldBytes((sizeBytes) => exchange.seat.memory.add(sizeBytes));
    this.#patience = calls.expect(
      () => 0,
      1,
      () => this.#fail(TOO_SLOW),
    );
  }

  data(chunk: Buffer): void {
    if (this.#isOver) return;
    this.#body.add(chunk);
    const { sizeBytes } = this.#body;
    const textBytesMax = JSON_PART * this.#sizeBytesMax;
    if (sizeBytes > textBytesMax) this.#fail(tooLarge(sizeBytes, textBytesMax));
  }

  end(): void {
    if (this.#isOver) return;
    this.#patience.stop();
    this.#asking = new Errand(() => {
      try {
        this.#ask();
      } catch (error) {
        this.#exchange.fault(error);
      }
      return false;
    });
    // Long requests take long to read, and many may be complete at once.
    this.#calls.inTurns(this.#exchange, this.#asking.step, this.#body.sizeBytes);
  }

  #ask(): void {
    const { bytes } = this.#body;
    const text = isUtf8(bytes) ? bytes.toString("utf8") : undefined;
    this.#body.clear();
    let message: Buffer;
    try {
      // Else different passwords would be the same text.
      if (text === undefined) throw new JsonMessageError("proto: syntax error: invalid UTF-8 in string");
      message = messageOf(this.#rpc.request, text);
    } catch (error) {
      this.#fail(statusOf(error));
      return;
    }
    if (message.length > this.#sizeBytesMax) {
      this.#fail(tooLarge(message.length, this.#sizeBytesMax));
      return;
    }
    this.#call = this.#calls.unary(this.#exchange, this.#rpc.path, message, (answer) => {
      if (this.#isOver) return;
      if ("code" in answer) this.#fail(answer);
      else this.#reply([...answer]);
    });
    this.#liftTerms = this.#terms.limitTime(this.#exchange, this.#call);
  }

  #reply(pieces: Buffer[]): void {
    const sizeBytes = pieces.reduce((sum, { length }) => sum + length, 0);
    this.#hold(sizeBytes);
    const exchange = this.#exchange;
    exchange.begin(200);
    const text = new PacedText(exchange, this.#calls, textOf(this.#rpc, pieces, sizeBytes), () => {
      exchange.finish();
      this.#over();
    });
    this.#text = text;
    this.#patience = this.#calls.expect(
      () => text.writtenBytes - exchange.queuedBytes,
      READ_BYTES_MIN,
      () => exchange.abort(),
    );
    text.start();
  }

  #fail(status: GrpcStatus): void {
    this.#patience.stop();
    refuse(this.#exchange, status);
    this.#over();
  }

  drained(): void {
    this.#text?.drained();
  }

  closed(): void {
    this.#patience.stop();
    this.#call?.giveUp();
    this.#over();
  }

  #over(): void {
    this.#isOver = true;
    this.#liftTerms?.();
    this.#asking?.cancel();
    this.#text?.stop();
    this.#body.clear();
    this.#hold(0);
  }

  #hold(sizeBytes: number): void {
    this.#exchange.seat.memory.add(sizeBytes - this.#heldBytes);
    this.#heldBytes = sizeBytes;
  }
}
