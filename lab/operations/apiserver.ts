/** What a real kube-apiserver notices when its own master restarts. */
import assert from "node:assert/strict";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { kubernetesBinaries } from "../../scripts/build-kubernetes.ts";
import { Api } from "../kubernetes/api.ts";
import { ControlPlane } from "../kubernetes/control-plane.ts";
import { until } from "./changes.ts";
import { figure } from "./figures.ts";
import type { Site } from "./site.ts";
import { CALM_MS, underLoad } from "./writers.ts";

const RESTARTS = 3;
const BETWEEN_WRITES_MS = 50;
const COLLECTION = "/api/v1/namespaces/default/configmaps";

/** Restarts the first master a few times, under load. Throws where a write through its kube-apiserver fails. */
export async function restartBelowApiServer(site: Site): Promise<void> {
  const master = site.masters[0]!;
  const file = (name: string) => join(master.folder, name);
  const tls = {
    cacert: file("ca.crt"),
    cert: file("apiserver-client.crt"),
    key: file("apiserver-client.key"),
  };
  const folder = join(site.folder, "kubernetes");
  mkdirSync(folder);
  const members = [{ name: master.name, clientUrl: master.url }];
  const kill = () => master.process!.kill("SIGKILL");
  const plane = new ControlPlane(kubernetesBinaries(), { members, tls, kill }, folder);
  try {
    await plane.startApiServers();
    const server = plane.apiServers[0]!;
    const isReady = () => plane.kubectl(server, ["get", "--raw", "/readyz"]).then(Boolean, () => false);
    await until("the kube-apiserver is ready", isReady);
    const api = new Api(server);
    await underLoad(site, "the master of a kube-apiserver restarted", async () => {
      for (let turn = 1; turn <= RESTARTS; turn++) {
        const restart = async () => {
          await site.stop([master]);
          await site.start([master]);
          await sleep(CALM_MS);
        };
        const longestMs = await longestWriteMs(api, restart());
        figure(`restart ${turn}: the kube-apiserver waited`, longestMs / 1000, "s", 5);
      }
    });
    assert.equal(server.process.exitCode, null, "the kube-apiserver has ended");
  } finally {
    await plane.stop();
  }
}

/** Writes, one after the other and each only once, until that is done. */
async function longestWriteMs(api: Api, meanwhile: Promise<void>): Promise<number> {
  let isDone = false;
  const write = async () => {
    let longestMs = 0;
    for (; !isDone; await sleep(BETWEEN_WRITES_MS)) {
      const beganMs = performance.now();
      await api.once("POST", COLLECTION, { metadata: { generateName: "written-" } });
      longestMs = Math.max(longestMs, performance.now() - beganMs);
    }
    return longestMs;
  };
  const done = meanwhile.finally(() => {
    isDone = true;
  });
  return (await Promise.all([write(), done]))[0];
}
