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
  type Header,
  headLengthOf,
  type KeyValue,
  prefixOf,
  waitingSizeBytes,
  watchedFor,
  withFirst,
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
    const leader = await this.#findLeader(prefix);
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

  /** Tells who leads, or else who comes first. */
  async #findLeader(prefix: string): Promise<Followed | undefined> {
    const { header, leader } = await withFirst(this.#client, prefix, (header, kv) => ({
      header,
      leader: kv && this.#tellLeader(prefix, header, kv),
    }));
    if (leader !== undefined) return leader;
    this.#client.passedOn();
    return this.#client.watch(
      { ...within(prefix), start_revision: (header.revision ?? 0) + 1, filters: [NO_DELETES] },
      ({ events }) => {
        const kv = events?.[0]?.kv;
        return kv && this.#tellLeader(prefix, { ...header, revision: kv.mod_revision ?? 0 }, kv);
      },
    );
  }

  #tellLeader(prefix: string, header: Header, leader: KeyValue): Followed {
    const sizeBytes = this.#tell(header, leader);
    // Hundreds of these that nobody reads would keep all large reads of their client waiting.
    if (sizeBytes >= TINY_ANSWER_BYTES && this.call.bufferedBytes > 0 && !this.call.finished) {
      this.#unread.forget(this.call);
      this.#unread.add(this.call, sizeBytes);
    }
    this.#client.passedOn();
    const watched = watchedFor(prefix, shortened(leader.key ?? "", headLengthOf(prefix)));
    return { watched, seen: header.revision ?? 0 };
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
