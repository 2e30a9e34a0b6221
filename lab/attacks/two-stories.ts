/** The one lie that a leader of etcd can be made to tell, too, and a client that asks the others what they have made of it. */
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { EtcdLiar } from "../../src/lies/etcd-liar.ts";
import { calling, unanswered } from "../clusters/calls.ts";
import type { Arena, Attack } from "./attack.ts";
import { demoLie } from "./taken-over.ts";

/** Of which the liar tells two stories. */
export const STORY_KEY = "demo/replicas";
const INTERVAL_MS = 500;

/** With the member's own keys, at the port where the others believe it to be. */
async function standBefore({ cluster, target, atEnd }: Arena): Promise<EtcdLiar> {
  const read = (file: string) => readFileSync(file, "utf8");
  const own = join(dirname(target.dataDir), `${target.name}-server`);
  const { cacert, cert, key } = cluster.tls!;
  const liar = await EtcdLiar.listen({
    port: Number(new URL(target.peerUrl!).port),
    memberPort: target.hiddenPeerPort!,
    server: { cert: read(`${own}.crt`), key: read(`${own}.key`) },
    client: { cert: read(cert), key: read(key) },
    ca: read(cacert),
  });
  atEnd.push(async () => liar.close());
  return liar;
}

async function lieAsEtcd({ cluster, target, going }: Arena, liar: EtcdLiar): Promise<void> {
  const { memberId } = await calling(cluster, cluster.members.at(-1)!, (client) => client.status());
  liar.lie(new Map([[memberId.toString(16), "0"]]), () => {});
  while (going()) {
    await calling(cluster, target, (client) => client.call(rpcs.put, { key: STORY_KEY, value: "3" })).catch(
      unanswered,
    );
    await sleep(INTERVAL_MS);
  }
}

/** Linearizable reads at the honest members, until one revision has two values. */
export async function compareAnswers({ cluster, target, going, breaches }: Arena): Promise<void> {
  const honest = cluster.members.filter((member) => member !== target);
  const first = new Map<number, { readonly name: string; readonly value: string }>();
  while (going()) {
    await sleep(INTERVAL_MS / 2);
    for (const member of honest) {
      const answer = await calling(cluster, member, (client) =>
        client.call(rpcs.range, { key: STORY_KEY }),
      ).catch(unanswered);
      const { value, mod_revision: revision } = answer?.kvs?.[0] ?? {};
      if (value === undefined || revision === undefined) continue;
      const other = first.get(revision) ?? { name: member.name, value };
      first.set(revision, other);
      if (other.value === value) continue;
      breaches.add(
        `wrong answers: in one revision ${other.name} has "replicas: ${other.value}", ${member.name} "replicas: ${value}"`,
      );
      return;
    }
  }
}

export function twoStories(): Attack {
  const onKmmr = demoLie("two-stories");
  let liar: EtcdLiar | undefined;
  return {
    ...onKmmr,
    onEtcd: true,
    async prepare(arena) {
      liar = arena.cluster.name === "etcd" ? await standBefore(arena) : undefined;
    },
    async run(arena) {
      await Promise.all([
        liar === undefined ? onKmmr.run(arena) : lieAsEtcd(arena, liar),
        compareAnswers(arena),
      ]);
    },
  };
}
