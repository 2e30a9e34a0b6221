/** Long work is written as a generator, so that whoever has other things to do can go on between its steps. */

/** Runs all steps in one go, for whoever has nothing else to do; gives what they come to. */
export function atOnce<Result>(steps: Iterator<unknown, Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

/** Joins steps that say what they cost into larger ones of about `budget` each. */
export function* inSlices<Result>(steps: Iterator<number, Result>, budget: number): Generator<void, Result> {
  for (let left = budget; ;) {
    const step = steps.next();
    if (step.done === true) return step.value;
    left -= step.value;
    if (left > 0) continue;
    left = budget;
    yield;
  }
}
