/**
 * Calls that came while this master catches up. etcd lets those wait, and its client repeats neither a write nor a list that was
 * refused: a master that has stood still for a second would cost each of them an error. They also wait while it wakes, to see who is still there.
 * A snapshot waits in the same way for a quorum.
 */

/** Well below what etcdctl waits: after it the call is refused, and so known not to be done. */
export const SERVING_WAIT_MAX_MS = 3_000;
const LOOK_MS = 20;

export class ServingWaits {
  readonly isNeeded: () => boolean;
  /** The oldest first. Their callers count them. */
  readonly #waits: { readonly untilMs: number; readonly goOn: () => void }[] = [];

  constructor(isNeeded: () => boolean) {
    this.isNeeded = isNeeded;
  }

  /** Calls back when the need is over, however, or has taken too long. */
  add(goOn: () => void): void {
    if (this.#waits.push({ untilMs: performance.now() + SERVING_WAIT_MAX_MS, goOn }) === 1) this.#lookLater();
  }

  #lookLater(): void {
    setTimeout(() => this.#look(), LOOK_MS).unref();
  }

  #look(): void {
    const nowMs = performance.now();
    const staying = this.isNeeded() ? this.#waits.findIndex(({ untilMs }) => untilMs > nowMs) : -1;
    const over = this.#waits.splice(0, staying < 0 ? this.#waits.length : staying);
    if (this.#waits.length > 0) this.#lookLater();
    for (const { goOn } of over) goOn();
  }
}
