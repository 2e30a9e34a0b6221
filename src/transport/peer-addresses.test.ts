import assert from "node:assert/strict";
import { test } from "node:test";
import { PeerAddresses, type Resolve } from "./peer-addresses.ts";

test("a name that gets no answer is asked for once, and who dials gets what was found before", (context) => {
  context.mock.timers.enable({ apis: ["setTimeout"] });
  const questions: Parameters<Resolve>[1][] = [];
  const addresses = new PeerAddresses(["m2"], (_host, done) => questions.push(done));
  context.after(() => addresses.close());
  const answers: unknown[] = [];
  const dial = () => addresses.lookup("m2", {}, (error, address) => answers.push(error ? "none" : address));
  dial();
  dial();
  context.mock.timers.tick(1000);
  assert.equal(questions.length, 1);
  questions[0]!([{ address: "10.0.0.1", family: 4 }]);
  dial();
  context.mock.timers.tick(1000);
  dial();
  questions[1]!([{ address: "10.0.0.2", family: 4 }]);
  assert.deepEqual(answers, ["none", "none", "10.0.0.1", "10.0.0.2"]);
});
