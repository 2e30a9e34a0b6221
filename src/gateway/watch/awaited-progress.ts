/** Requests for progress that came while events were on their way: kube-apiserver would ask again only after 100 ms. */
import type { WatchStream } from "./watch-stream.ts";

export class AwaitedProgress {
  /** The store's revision when each has asked first, in that order. */
  readonly #streams = new Map<WatchStream, number>();

  add(stream: WatchStream, revision: number): void {
    if (!this.#streams.has(stream)) this.#streams.set(stream, revision);
  }

  forget(stream: WatchStream): void {
    this.#streams.delete(stream);
  }

  /** Watchers have all up to this revision: answers those who have waited for no more, one in each step. */
  *answer(revision: number): Generator<void, void, void> {
    for (const [stream, awaited] of this.#streams) {
      // All behind it wait for more, too, and so do those that ask meanwhile.
      if (awaited > revision) return;
      this.#streams.delete(stream);
      stream.attempt(() => stream.tellProgress());
      yield;
    }
  }
}
