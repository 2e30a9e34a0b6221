/**
 * Loaded before the `kmmr` command (`node --import`): from SIGUSR2 on this master proposes times that are nearly as far behind
 * as voters bear, then as far ahead, and so on.
 */
import { AgreedClock } from "../../src/consensus/agreed-clock.ts";
import { DEFAULT_OPTIONS } from "../../src/consensus/options.ts";

const OFF_MS = 0.9 * DEFAULT_OPTIONS.clockBoundMs;
/** Agreed time never goes back: it has to stand still until it is that far behind. */
const BEHIND_MS = 2.25 * OFF_MS;
const AHEAD_MS = 500;

process.once("SIGUSR2", () => {
  const beganMs = performance.now();
  AgreedClock.prototype.read = ({ wallMs }) => {
    const isBehind = (performance.now() - beganMs) % (BEHIND_MS + AHEAD_MS) < BEHIND_MS;
    return Math.floor(isBehind ? wallMs - OFF_MS : wallMs + OFF_MS);
  };
});
