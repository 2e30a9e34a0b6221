/**
 * Gives a real master one of the simulator's behaviours: loaded before the `kmmr` command (`node --import`). It begins on SIGUSR2,
 * and writes a line to file descriptor 3 when it has first lied.
 */
import { writeSync } from "node:fs";
import { Prng } from "../../src/base/prng.ts";
import { NodeHasher } from "../../src/node/crypto.ts";
import { Replica } from "../../src/replica/replica.ts";
import { ByzantineMind } from "../simulator/byzantine/behaviour.ts";
import { ByzantineReplica } from "../simulator/byzantine/byzantine-replica.ts";
import type { BehaviourName } from "../simulator/byzantine/catalogue.ts";
import { ownFiles, REQUESTS_FD } from "./liar.ts";

/** Names the behaviour to the process. */
export const BEHAVIOUR_VARIABLE = "KMMR_LAB_BEHAVIOUR";
/** With this one the silent behaviours begin with 20 s of silence, and not with a pause from it. */
const SEED = 3;

const name = process.env[BEHAVIOUR_VARIABLE] as BehaviourName | undefined;
if (name !== undefined) {
  const { membership, self, signer } = ownFiles();
  const mind = new ByzantineMind(
    self,
    membership,
    new Map([[self, signer]]),
    new NodeHasher(),
    new Prng(SEED),
    1,
  );
  let isCalm = true;
  process.on("SIGUSR2", () => {
    isCalm = false;
  });
  let hasActed = false;
  const acted = () => {
    if (!hasActed) writeSync(REQUESTS_FD, "acted\n");
    hasActed = true;
  };
  let liar: ByzantineReplica | undefined;
  const honest = Replica.prototype.step;
  Replica.prototype.step = function (input, now, out) {
    if (liar === undefined) {
      const face = { step: honest.bind(this), store: this.store, lastExecuted: 0, serving: true };
      liar = new ByzantineReplica(mind, [name], [face], acted, { isCalm: () => isCalm });
    }
    // The bytes of a message are only lent, and a liar remembers what it hears.
    liar.step(input.type === "message" ? { ...input, bytes: new Uint8Array(input.bytes) } : input, now, out);
  };
}
