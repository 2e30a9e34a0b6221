/**
 * Loaded before the `kmmr` command (`node --import`): from SIGUSR2 on this honest master has the accident that the variable
 * names. Without it nothing is changed.
 */
import { StateSync } from "../../src/replica/state-sync.ts";
import { Store } from "../../src/store/store.ts";

export const ACCIDENT_VARIABLE = "KMMR_ACCIDENT";
/** The key that `miswrite` gives another value. */
export const MISWRITTEN = "miswritten";

function setClock(byMs: number): void {
  const { now } = Date;
  Date.now = () => now() + byMs;
}

const ACCIDENTS = {
  hourBack: () => setClock(-3_600_000),
  tenSecondsAhead: () => setClock(10_000),
  miswrite() {
    const { execute } = Store.prototype;
    Store.prototype.execute = function (operation, wantResult) {
      if (operation.type !== "put" || operation.put.key !== MISWRITTEN)
        return execute.call(this, operation, wantResult);
      const value = operation.put.value.map((byte) => byte ^ 1);
      return execute.call(this, { ...operation, put: { ...operation.put, value } }, wantResult);
    };
    // Else it would have mended itself before it can be restarted.
    StateSync.prototype.repair = () => {};
  },
  failure() {
    const { execute } = Store.prototype;
    let left = 200;
    // In the middle of a batch, while the engine has much to write.
    Store.prototype.execute = function (operation, wantResult) {
      if (left-- <= 0) throw new Error("an accident");
      return execute.call(this, operation, wantResult);
    };
  },
};
export type Accident = keyof typeof ACCIDENTS;

const accident = process.env[ACCIDENT_VARIABLE] as Accident | undefined;
if (accident !== undefined) process.once("SIGUSR2", ACCIDENTS[accident]);
