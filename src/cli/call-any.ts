/** One call to whichever of the given endpoints answers, or to each of them. */
import { CallError, EtcdClient } from "../client/etcd-client.ts";
import { CommandError, ExitCode } from "./exit-code.ts";
import { type TargetOptions, targetOf } from "./target.ts";

/**
 * Tries the endpoints one after the other until one answers. A write goes to the next one only while it is certain
 * that none has done it: done twice, it could undo what somebody else wrote meanwhile.
 */
export async function callAny<Answer>(
  options: TargetOptions,
  kind: "read" | "write",
  call: (client: EtcdClient) => Promise<Answer>,
): Promise<Answer> {
  const target = targetOf(options);
  const problems: string[] = [];
  for (const endpoint of target.endpoints) {
    const client = new EtcdClient(endpoint, target.tls, target.timeoutMs);
    try {
      await client.connect();
      if (kind === "write" && !(await client.serves())) throw new CallError("does not serve now");
      return await call(client);
    } catch (error) {
      if (!(error instanceof CallError)) throw error;
      if (kind === "write" && error.mayBeDone) {
        throw new CommandError(
          `${endpoint}: ${error.message}\nunknown: it may have been done`,
          ExitCode.unknown,
        );
      }
      problems.push(`  ${endpoint}: ${error.message}`);
    } finally {
      client.close();
    }
  }
  throw new CommandError(["no endpoint did it:", ...problems].join("\n"), ExitCode.failure);
}

/** Asks each endpoint alone, all at once; gives the answers by endpoint, and why the others gave none. */
export async function askEach<Answer>(
  options: TargetOptions,
  ask: (client: EtcdClient) => Promise<Answer>,
): Promise<{ readonly answers: ReadonlyMap<string, Answer>; readonly problems: readonly string[] }> {
  const { endpoints, tls, timeoutMs } = targetOf(options);
  const problems: string[] = [];
  const found = await Promise.all(
    endpoints.map(async (endpoint): Promise<[string, Answer][]> => {
      const client = new EtcdClient(endpoint, tls, timeoutMs);
      try {
        return [[endpoint, await ask(client)]];
      } catch (error) {
        if (!(error instanceof CallError)) throw error;
        problems.push(`  ${endpoint}: ${error.message}`);
        return [];
      } finally {
        client.close();
      }
    }),
  );
  return { answers: new Map(found.flat()), problems };
}
