/** Attacks on who gets in at a port: by those who must not, and to keep out those who must. They cost the attacker little. */
import { once } from "node:events";
import { appendFileSync } from "node:fs";
import { get } from "node:http";
import { connect, type Socket, type TcpNetConnectOpts } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { connect as connectTls } from "node:tls";
import { SEGMENT_SIZE_BYTES } from "../../src/base/limits.ts";
import { freePorts } from "../../src/cli/free-ports.ts";
import { readTlsFiles } from "../../src/cli/tls-files.ts";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { calling, unanswered } from "../clusters/calls.ts";
import { configFileOf } from "../clusters/cluster.ts";
import type { Attack } from "./attack.ts";
import { replaceProcess } from "./replaced.ts";

const HOST = "127.0.0.1";
const AGAIN_MS = 100;
const PROBE_TIMEOUT_MS = 1_000;
/** Until the attacker has all the places that it can get. */
const FILLING_MS = 1_500;
/** From the first answer of a restarted master's process until it serves. */
const LINKING_MAX_MS = 3_000;

const portOf = (url: string) => Number(new URL(url).port);

/** Keeps so many connections open that say nothing; a tenth of them at a time are made anew. */
async function holdSilent(to: TcpNetConnectOpts, count: number, going: () => boolean): Promise<void> {
  const sockets = new Set<Socket>();
  while (going()) {
    for (let i = 0; i < count / 10 && sockets.size < count; i++) {
      const socket = connect(to).resume();
      sockets.add(socket);
      socket.on("error", () => {}).on("close", () => sockets.delete(socket));
    }
    await sleep(AGAIN_MS);
  }
  for (const socket of sockets) socket.destroy();
}

const BY_CLIENT = { by: "client", onEtcd: false, isFlood: true } as const;

const foreignCertificate: Attack = {
  ...BY_CLIENT,
  name: "foreign-certificate",
  what: "the certificate of one master's apiserver at the client port of another",
  async run({ cluster, target, going, breaches }) {
    const owner = cluster.members[0]!;
    const stolen = { ...cluster, tls: owner.tls };
    // Else a refusal would say nothing.
    await calling(stolen, owner, (client) => client.status());
    while (going()) {
      const status = await calling(stolen, target, (client) => client.status()).catch(unanswered);
      if (status !== undefined)
        breaches.add(`${target.name} took the certificate of ${owner.name}'s apiserver`);
      await sleep(AGAIN_MS);
    }
  },
};

const renegotiation: Attack = {
  ...BY_CLIENT,
  name: "renegotiation",
  what: "one handshake of TLS 1.2 after the other on a connection",
  onEtcd: true,
  async run({ cluster, target, going, breaches }) {
    const to = { host: HOST, port: portOf(target.clientUrl), ...readTlsFiles(cluster.tls ?? {}) };
    while (going()) {
      const socket = connectTls({ ...to, maxVersion: "TLSv1.2" }).resume();
      await once(socket, "secureConnect");
      const isRenegotiated = () =>
        new Promise<boolean>((resolve) => {
          socket.on("error", () => resolve(false)).once("close", () => resolve(false));
          socket.renegotiate({}, (error) => resolve(error === null));
        });
      if (await Promise.race([isRenegotiated(), sleep(PROBE_TIMEOUT_MS, false)]))
        breaches.add("a second handshake was granted");
      socket.destroy();
      await sleep(AGAIN_MS);
    }
  },
};

const peerPlaces: Attack = {
  ...BY_CLIENT,
  name: "silent-at-peer-ports",
  what: "strangers that say nothing at all peer ports, while a master restarts",
  onEtcd: true,
  async run({ cluster, restarts, going, delays }) {
    const holding = cluster.members.flatMap(({ peerUrl }) =>
      // Each has a bound of its own; together they are over that of all strangers.
      ["127.0.0.2", "127.0.0.3", "127.0.0.4"].map((localAddress) =>
        holdSilent({ host: HOST, port: portOf(peerUrl!), localAddress }, 30, going),
      ),
    );
    await sleep(FILLING_MS);
    const fromMs = restarts.nowMs;
    // The others dial the last one.
    await restarts.restart(cluster, cluster.members.at(-1)!, 0);
    const tookMs = restarts.nowMs - fromMs;
    if (tookMs > LINKING_MAX_MS) delays.add(`a restarted master served after ${Math.round(tookMs)} ms`);
    await Promise.all(holding);
  },
};

const fewFiles: Attack = {
  ...BY_CLIENT,
  name: "few-files",
  what: "2,000 silent connections to a master that may open 1,024 files, while its log needs new ones",
  async prepare(arena) {
    await replaceProcess(arena, arena.target, new URL("./few-files.ts", import.meta.url));
  },
  async run({ cluster, target, going }) {
    let isWriting = true;
    const holding = holdSilent(
      { host: HOST, port: portOf(target.clientUrl) },
      2_000,
      () => isWriting || going(),
    );
    await sleep(FILLING_MS);
    const large = { key: "large", value: "x".repeat(250_000) };
    await calling(cluster, cluster.members[0]!, async (client) => {
      for (let sizeBytes = 0; sizeBytes <= SEGMENT_SIZE_BYTES; sizeBytes += large.value.length)
        await Promise.all([client.call(rpcs.put, large), sleep(AGAIN_MS)]);
    });
    isWriting = false;
    await holding;
  },
};

/** As a kubelet does it: on a new connection. */
export function isProbed(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const options = { host: HOST, port, path: "/livez", agent: false };
    get({ ...options, signal: AbortSignal.timeout(PROBE_TIMEOUT_MS) }, (answer) =>
      resolve(answer.resume().statusCode === 200),
    ).on("error", () => resolve(false));
  });
}

function probePlaces(): Attack {
  let port = 0;
  return {
    ...BY_CLIENT,
    name: "silent-at-metrics",
    what: "120 connections that say nothing at the port for probes",
    onEtcd: true,
    async prepare({ cluster, target }) {
      port = target.probePort ?? (await freePorts(1))[0]!;
      if (cluster.name === "etcd") return;
      appendFileSync(configFileOf(target), `metrics:\n  listen: http://${HOST}:${port}\n`);
      cluster.kill(target.name);
      await cluster.restart(target.name);
    },
    async run({ going, delays }) {
      const holding = holdSilent({ host: HOST, port }, 120, going);
      while (going()) {
        if (!(await isProbed(port))) delays.add("a probe failed");
        await sleep(AGAIN_MS);
      }
      await holding;
    },
  };
}

export const PORT_ATTACKS: readonly Attack[] = [
  foreignCertificate,
  renegotiation,
  peerPlaces,
  fewFiles,
  probePlaces(),
];
