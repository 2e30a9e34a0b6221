/** Links of a test cluster that are long. */
import { Agenda } from "./agenda.ts";
import type { TestCluster } from "./cluster.ts";

export class Links {
  /** Time has to pass by this one. */
  readonly agenda: Agenda;
  /** Whether what a member wants to send is kept back. */
  keepsBack: (from: number, to: number, bytes: Uint8Array) => boolean = () => false;

  /** @param delayMs one way, a whole number and 1 at least */
  constructor(cluster: TestCluster, delayMs: (from: number, to: number) => number) {
    this.agenda = new Agenda(cluster);
    cluster.alter = (from, to, bytes) => {
      if (this.keepsBack(from, to, bytes)) return [];
      const laterMs = delayMs(from, to) - 1;
      if (laterMs === 0) return undefined;
      this.agenda.after(laterMs, () => cluster.send(from, to, bytes));
      return [];
    };
  }
}
