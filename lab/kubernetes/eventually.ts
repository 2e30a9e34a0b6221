import { KubernetesError } from "./control-plane.ts";

const POLL_MS = 500;

/** Asks until the answer is not undefined. @throws KubernetesError with the last reason when time is up */
export async function eventually<T>(
  what: string,
  seconds: number,
  ask: () => Promise<T | undefined>,
  pollMs: number = POLL_MS,
): Promise<T> {
  const deadline = Date.now() + seconds * 1000;
  let last = "not yet";
  for (;;) {
    try {
      const answer = await ask();
      if (answer !== undefined) return answer;
    } catch (error) {
      last = error instanceof Error ? error.message : String(error);
    }
    if (Date.now() > deadline) throw new KubernetesError(`${what}: not within ${seconds} s; ${last}`);
    await new Promise((resolve) => setTimeout(resolve, pollMs));
  }
}
