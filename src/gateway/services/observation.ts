/** v3electionpb.Election.Observe: who leads, and each who leads after them. */
import { TINY_ANSWER_BYTES } from "../../grpc/memory.ts";
import { encodeFrame, readRequest } from "../../grpc/protobuf/message-type.ts";
import type { InnerCalls } from "../../grpc/server/inner-call.ts";
import type { Method, StreamCall } from "../../grpc/server/method.ts";
import { electionRpcs } from "../messages/concurrency-api.ts";
import { shortened } from "../watch/key-mark.ts";
import { AnswerStream } from "./answer-stream.ts";
import { streaming } from "./context.ts";
import { InnerClient, raise } from "./inner-client.ts";
import {
  EVENT_DELETE,
  first,
  type Header,
  headLengthOf,
  type KeyValue,
  prefixOf,
  waitingSizeBytes,
  watchedFor,
  within,
} from "./queue.ts";
import type { UnreadAnswers } from "./unread-answers.ts";

const { observe } = electionRpcs;
const NO_DELETES = 1;

interface Followed {
  readonly watched: ReturnType<typeof watchedFor>;
  readonly seen: number;
}

export function observing(calls: InnerCalls, unread: UnreadAnswers): Method {
  return streaming(observe.path, (call) => new Observation(call, calls, unread));
}

class Observation extends AnswerStream<string> {
  readonly #client: InnerClient;
  readonly #unread: UnreadAnswers;

  constructor(call: StreamCall, calls: InnerCalls, unread: UnreadAnswers) {
    super(call);
    this.#unread = unread;
    // It never writes.
    this.#client = new InnerClient(calls, call, 0, () => call.bufferedBytes);
  }

  protected read(message: Buffer): string {
    return readRequest(observe.request, message).name ?? "";
  }

  protected begin(name: string): void {
    this.call.count(waitingSizeBytes(name.length));
    this.#observe(prefixOf(name)).catch((error: unknown) => this.call.attempt(() => raise(error)));
  }

  async #observe(prefix: string): Promise<void> {
    while (!this.#client.isOver) await this.#followLeader(prefix);
  }

  /** Until the leader is gone, and its key with this function; then whoever has waited longest leads. */
  async #followLeader(prefix: string): Promise<void> {
    const leader = await this.#tellLeader(prefix);
    if (leader === undefined) return;
    await this.#client.watch(
      { ...leader.watched, start_revision: leader.seen + 1 },
      ({ header: later, events = [] }) => {
        for (const event of events) {
          if (event.type === EVENT_DELETE) return true;
          this.#tell(later!, event.kv!);
        }
        return undefined;
      },
    );
  }

  /** A function of its own: one that waits keeps all its variables, and so would keep the leader's value. */
  async #tellLeader(prefix: string): Promise<Followed | undefined> {
    const { header, kv } = await first(this.#client, prefix);
    if (kv === undefined) this.#client.passedOn();
    const { revision = 0 } = header;
    const leader = kv ?? (await this.#firstToCome(prefix, revision));
    if (leader === undefined) return undefined;
    const seen = kv === undefined ? (leader.mod_revision ?? 0) : revision;
    const sizeBytes = this.#tell({ ...header, revision: seen }, leader);
    // Hundreds of these that nobody reads would keep all large reads of their client waiting.
    if (sizeBytes >= TINY_ANSWER_BYTES && this.call.bufferedBytes > 0 && !this.call.finished) {
      this.#unread.forget(this.call);
      this.#unread.add(this.call, sizeBytes);
    }
    this.#client.passedOn();
    return { watched: watchedFor(prefix, shortened(leader.key ?? "", headLengthOf(prefix))), seen };
  }

  #firstToCome(prefix: string, revision: number): Promise<KeyValue | undefined> {
    return this.#client.watch(
      { ...within(prefix), start_revision: revision + 1, filters: [NO_DELETES] },
      ({ events }) => events?.[0]?.kv,
    );
  }

  /** Gives the size of what was written. */
  #tell(header: Header, kv: KeyValue): number {
    const frame = encodeFrame(observe.response, { header, kv });
    this.call.write(frame);
    return frame.length;
  }

  drain(): void {
    this.#unread.forget(this.call);
    this.#client.drained();
  }

  close(): void {
    this.#unread.forget(this.call);
    this.#client.passedOn();
  }
}
