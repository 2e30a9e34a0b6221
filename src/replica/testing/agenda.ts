/** What a test has happen at later moments of a test cluster's time, such as the arrival of messages from afar. */
import type { TestCluster } from "./cluster.ts";

export class Agenda {
  readonly #cluster: TestCluster;
  readonly #due = new Map<number, (() => void)[]>();

  constructor(cluster: TestCluster) {
    this.#cluster = cluster;
  }

  /** @param ms a whole number, 1 at least */
  after(ms: number, what: () => void): void {
    const atMs = this.#cluster.now + ms;
    this.#due.set(atMs, [...(this.#due.get(atMs) ?? []), what]);
  }

  /** Lets so many milliseconds pass, and does what is due behind each. */
  run(ms: number): void {
    const cluster = this.#cluster;
    for (let i = 0; i < ms; i++) {
      cluster.run(1);
      for (const what of this.#due.get(cluster.now) ?? []) what();
      this.#due.delete(cluster.now);
    }
  }
}
